// The parts of WASI 0.2 and of the node's own interface that the adapter uses, as jco binds them.

declare module "onefold:service/host@1.0.0" {
  export function requestState(): "open" | "left" | "stopped";
  export function setBackgroundTask(number: number): void;
  export function failedBackgroundTask(): number;
}

declare module "wasi:cli/environment@0.2.12" {
  export function getEnvironment(): [string, string][];
}

declare module "wasi:filesystem/preopens@0.2.12" {
  interface Descriptor {
    openAt(pathFlags: object, path: string, openFlags: object, flags: object): Descriptor;
    stat(): { type: string; size: bigint };
    read(length: bigint, offset: bigint): [Uint8Array, boolean];
  }
  export function getDirectories(): [Descriptor, string][];
}

declare module "wasi:http/types@0.2.12" {
  export interface InputStream {
    blockingRead(length: bigint): Uint8Array;
  }
  export interface OutputStream {
    checkWrite(): bigint;
    write(bytes: Uint8Array): void;
    subscribe(): { block(): void };
  }
  export class Fields {
    static fromList(entries: [string, Uint8Array][]): Fields;
    entries(): [string, Uint8Array][];
  }
  export interface IncomingRequest {
    method(): { tag: string; val?: string };
    scheme(): { tag: string } | undefined;
    authority(): string | undefined;
    pathWithQuery(): string | undefined;
    headers(): Fields;
    consume(): { stream(): InputStream };
  }
  export class OutgoingResponse {
    constructor(headers: Fields);
    setStatusCode(status: number): void;
    body(): OutgoingBody;
  }
  export class OutgoingBody {
    write(): OutputStream;
    static finish(body: OutgoingBody, trailers: undefined): void;
  }
  export class ResponseOutparam {
    static set(out: ResponseOutparam, response: { tag: "ok"; val: OutgoingResponse }): void;
  }
}
