#!/usr/bin/env node
// Builds a module from an application whose default export has a `fetch` function.

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const WASI = "0.2.12";
const WORLD = `package onefold:fetch;
world handler {
  include wasi:http/proxy@${WASI};
  import wasi:cli/environment@${WASI};
  import wasi:filesystem/preopens@${WASI};
  import onefold:service/host@1.0.0;
}

package onefold:service@1.0.0 {
  interface host {
    enum state { open, left, stopped }
    request-state: func() -> state;
    set-background-task: func(number: u32);
    failed-background-task: func() -> u32;
  }
}`;

/**
 * The folder of jco among the packages of an application.
 * @param {string} application
 */
function findJco(application) {
  const folders = createRequire(application).resolve.paths("@bytecodealliance/jco") ?? [];
  return folders.map((folder) => join(folder, "@bytecodealliance/jco")).find(existsSync);
}

/** @param {string[]} words */
function main([source, output, ...flags]) {
  if (!source || !output) {
    console.error("usage: onefold-fetch APPLICATION.js MODULE.wasm [FLAGS OF jco componentize]");
    return 2;
  }
  const application = resolve(source);
  const jco = findJco(application);
  if (!jco) {
    console.error("jco is missing; run `npm install @bytecodealliance/jco` beside the application");
    return 1;
  }
  const scratch = mkdtempSync(join(tmpdir(), "onefold-fetch-"));
  try {
    const wit = join(scratch, "wit");
    cpSync(join(jco, "lib/wit/builtin", WASI), join(wit, "deps"), { recursive: true });
    writeFileSync(join(wit, "world.wit"), WORLD);
    const adapter = fileURLToPath(new URL("index.js", import.meta.url));
    const entry = join(scratch, "entry.js");
    writeFileSync(
      entry,
      `import { handlerFor } from ${JSON.stringify(adapter)};
       import application from ${JSON.stringify(application)};
       export const incomingHandler = handlerFor(application);`,
    );
    const bundler = join(scratch, "bundler.mjs");
    writeFileSync(bundler, "export default { external: [/^onefold:/] };");
    const bundle = ["--bundle", "--bundle-config", bundler];
    const build = ["componentize", entry, ...bundle, "--wit", wit, "--out", resolve(output)];
    const command = [join(jco, "dist/jco.js"), ...build, ...flags];
    return spawnSync(process.execPath, command, { stdio: "inherit" }).status ?? 1;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

process.exitCode = main(process.argv.slice(2));
