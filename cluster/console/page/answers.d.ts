// What the node's calls take and answer, as far as the page reads it. Only the type check uses this file.

interface Me {
  name: string;
  role: string | null;
  is_user: boolean;
  ends_s: number;
  cluster: string;
  node: number;
  version: string;
}

/** What a view is given. `signal` ends when another one takes its place. */
interface Place {
  root: HTMLElement;
  query: URLSearchParams;
  signal: AbortSignal;
  me: Me;
}

type Tone = "good" | "warn" | "bad" | "info" | "plain";
type Child = Node | string | number | null | undefined | false | Child[];

interface Finding {
  severity: "note" | "warning" | "failure";
  check: string;
  node: number | null;
  problem: string;
  remedy: string;
}
interface GroupReport {
  group: number;
  role: string;
  term: number;
  leader: number | null;
  commit: number;
  applied: number;
}
interface NodeStatus {
  version: string;
  uptime_s: number;
  etcd: string;
  s3: string;
  http: string;
  groups: GroupReport[];
  log_bytes: number;
  table_bytes: number;
}
interface NodeReport {
  node: number;
  address: string;
  status: NodeStatus | null;
  error: string | null;
  processor: { cores: number; used_millicores: number | null } | null;
  memory: { budget_bytes: number; resident_bytes: number | null } | null;
}
interface Server {
  node: number;
  alive: boolean;
  free_bytes: number;
  used_bytes: number;
  is_full: boolean;
  chunks: number;
  scrub: { began: number; runs: boolean; bytes: number; verified_bytes: number; damaged: number };
}
interface Usage {
  buckets: number;
  files: number;
  file_bytes: number;
  chunks: number;
  chunks_under_replicated: number;
  chunks_unavailable: number;
  repairs_running: number;
  moves_running: number;
  missing_bytes: number;
  uneven_bytes: number;
  copied_bytes_per_second: number;
  servers: Server[];
}
interface Member {
  node: number;
  address: string;
  state: string;
  location: { zone: string; rack: string };
  chunks_left: number | null;
}
interface ChunkDisk {
  path: string;
  state: string;
  problem: string | null;
  size_bytes: number;
  free_bytes: number;
  replicas: number;
  replicas_damaged: number;
  errors_total: number;
}

interface Redundancy {
  tolerance: { disks: number; nodes: number; racks: number; zones: number } | null;
  classes: { storage: string; code: string | null; target: string | null; bytes: number }[];
}

interface Mount {
  bucket: string;
  mounted: { folder: string; at: string; user: string; is_read_only: boolean };
  since: number;
}

interface Delivery {
  webhook: string;
  bucket: string;
  backlog: number;
  lag_seconds: number;
  error: string | null;
}

interface WaitingChunks {
  chunks: number;
  reason: string;
}

interface ClientPort {
  address: string;
  is_at_console_host: boolean;
  issuer: "cluster" | "other" | "temporary" | null;
  needs_client_certificate: boolean;
}

interface Health {
  waiting_chunks: WaitingChunks[];
  group_names: Record<number, string>;
  mounts: Mount[];
  deliveries: Delivery[];
  redundancy: Redundancy | null;
  disks: ChunkDisk[] | null;
  failed_disks: Record<number, number>;
  findings: Finding[];
  members: Member[];
  groups: Record<number, { holds: number; leads: number }>;
  status: {
    nodes: NodeReport[];
    files: Usage | null;
  };
}

type Times = [median: number, worstPercent: number] | null;
interface Point {
  from_s: number;
  etcd_rate: number;
  s3_rate: number;
  command_rate: number;
  s3_received_rate: number;
  s3_sent_rate: number;
  peer_rate: number;
  etcd_times: Times;
  s3_times: Times;
  sync_times: Times;
  used_bytes: number;
}
interface Chart {
  window: { from_s: number; until_s: number; step_s: number };
  points: Point[];
  silent: number[];
}

interface Totals {
  files: number;
  bytes: number;
}
interface Quota {
  bytes: number | null;
  files: number | null;
}
interface Bucket {
  name: string;
  created: number;
  used?: Totals;
  quota?: Quota;
  versioning?: string;
}

interface BucketDetails {
  used: Totals;
  quota: Quota;
  storage: string;
  code: string | null;
  problem: string | null;
}

interface NamedKey {
  name: string;
  vault_key: string | null;
  is_disabled: boolean;
  versions: number;
  rotated: number;
}

interface BackupList {
  count: number;
  newest: { name: string; problem: string | null; taken: number; files: number; bytes: number; stored_bytes: number }[];
}

interface Keyspace {
  endpoints: unknown[];
  name: string;
  state: string;
  leader: number | null;
  members: number[];
  port: number | null;
  usage: {
    keys: number;
    revision: number;
    live_bytes: number;
    history_bytes: number;
    quota_bytes: number;
    is_full: boolean;
  } | null;
}
interface KeyRecord {
  key: string;
  value: string;
  bytes: number;
  created: number;
  revision: number;
  version: number;
  lease: string | null;
  is_deleted?: boolean;
}
interface KeyAsked {
  keyspace: string;
  key: string;
  from?: string | null;
  value?: string;
  revision?: number;
}

interface Task {
  kind: "Map" | "Reduce";
  index: number;
}
interface TaskCounts {
  total: number;
  done: number;
  running: number;
  permille: number;
}
interface Job {
  job: number;
  name: string;
  phase: string;
  maps: TaskCounts;
  reduces: TaskCounts;
  submitted: number;
  started: number | null;
  ended: number | null;
}
interface JobState {
  summary: Job;
  output: string;
  input_bytes: number;
  counters: Record<string, Record<string, number>>;
  failed_attempts: number;
  failures: { task: Task; attempt: string; node: number; reason: string }[];
  error: string | null;
}
interface Attempt {
  task: Task;
  attempt: string;
  node: number;
  started: number;
  ended: number | null;
  outcome: "running" | "succeeded" | "failed" | "stopped";
}
interface Timeline {
  attempts: Attempt[];
  left_out: number;
  silent: number[];
  now: number;
}

interface Service {
  name: string;
  state: string;
  mode: string;
  port: number;
  module: string;
  deployed: number;
  primary: number;
  backup: number | null;
  problem: string | null;
  endpoints: { node: number; address: string; problem: string | null }[];
  running: {
    position: number;
    lag_bytes: number;
    memory_bytes: number;
    connections: number;
    faults: number;
    fail_overs: number;
    snapshot: number | null;
  } | null;
}

interface ServiceDetails {
  kind: string;
  hosts: string[];
  nodes_without_certificate: number[];
  program: { failure: string | null; scratch_bytes: number; waiting_orders: number; open_calls: number } | null;
}
type DetailedService = Service & Partial<ServiceDetails>;

interface Holder {
  user?: string;
  group?: string;
}
interface HolderInfo {
  holder: Holder;
  role: string | null;
  rights: { grants: string[]; policy: string | null };
  memberships: string[];
  access_keys: string[];
}
interface NewKey {
  loopback_only: boolean;
}
interface AccessKey {
  access_key: string;
  loopback_only: boolean;
  policy: string | null;
}
interface Duration {
  secs: number;
  nanos: number;
}

interface Placement {
  moves: { name: string; to: number; reason: string; waits_for: string; elapsed_s: number }[];
  groups: { name: string; leader: number; voters: number[]; bytes: number; writes_per_second: number }[];
  nodes: { node: number; writes_per_second: number }[];
}
interface BucketLoad {
  name: string;
  requests_per_second: number;
  received_bytes_per_second: number;
  sent_bytes_per_second: number;
}
interface AccountUsage {
  name: string;
  buckets: number;
  objects: number;
  bytes: number;
  requests: number;
  refused_requests: number;
  received_bytes: number;
  sent_bytes: number;
  limits: Record<"requests_per_second" | "bytes_per_second" | "bytes" | "objects", number | null>;
}
interface ClusterEvent {
  time: number;
  kind: string;
  node: number;
  text: string;
}

interface BackupSchedule {
  target: string;
  encrypted: boolean;
  interval_seconds: number;
  retention: Record<string, number> | null;
  next: number;
  running_on: number | null;
  last_success: { backup: string; began: number; duration_ms: number; stored_bytes: number } | null;
  last_failure: { at: number; node: number; reason: string } | null;
}
interface Sites {
  now: number;
  following: { primary: string; addresses: string[]; phase: string; holds: number | null; lag_ms: number } | null;
  standbys: { cluster: string; holds: number }[];
  is_halted: boolean;
  promotion: { at: number; is_planned: boolean } | null;
  problem: string | null;
}
interface AuditEvent {
  time_ms: number;
  user: string | null;
  from: string;
  action: string;
  target: unknown;
  outcome: string;
  reason: string | null;
}
type Question =
  | { files: [action: string, bucket: string, key: string | null] }
  | { keyspace: [action: string, name: string] }
  | { service: [action: string, name: string] }
  | "new_keyspace";

interface Calls {
  may: [Question[], boolean[]];
  "call/audit.read": [ofRefusals: boolean, [node: number, lines: string[] | null][]];
  "call/backup.schedule": [null, BackupSchedule | null];
  "call/backup.list": [null, BackupList];
  "call/files.bucket": [string, BucketDetails];
  "call/files.set_quota": [[bucket: string, Quota], null];
  "call/s3.kms_list": [null, NamedKey[]];
  "call/standby.status": [null, Sites];
  "call/cluster.placement": [null, Placement];
  "call/cluster.events": [null, ClusterEvent[]];
  "call/cluster.busiest_buckets": [null, BucketLoad[] | null];
  "call/health": [number | null, Health];
  "call/console.history": [{ seconds: number; node: number | null }, Chart];
  "call/node.drain": [{ node: number; undo: boolean }, null];
  "call/node.remove": [{ node: number; force: boolean }, null];
  "call/node.invite": [Duration, string];
  "call/node.scrub_files": [null, unknown];
  "call/s3.account_usage": [null, { accounts: AccountUsage[]; unreachable_nodes: number[] }];
  "call/files.buckets": [null, Bucket[]];
  "call/files.totals": [string, Totals];
  "call/keyspace.list": [null, Keyspace[]];
  "call/keyspace.create": [{ name: string; limits: {} }, Keyspace];
  "call/keyspace.delete": [string, null];
  "call/mapreduce.list": [number | null, { jobs: Job[]; next: number | null }];
  "call/mapreduce.status": [number, JobState];
  "call/mapreduce.timeline": [number, Timeline];
  "call/mapreduce.describe": [number, { user: string | null; commands: [string, string][]; input: string[] }];
  "call/mapreduce.logs": [
    { job: number; task: Task | null },
    { task: Task; attempt: string; node: number; text: string }[],
  ];
  "call/mapreduce.cancel": [number, null];
  "call/service.list": [null, Service[]];
  "call/service.details": [null, Record<string, ServiceDetails>];
  "call/service.restart": [string, Service];
  "call/service.log": [string, { time: number; text: string }[]];
  "call/service.move": [string, Service];
  "call/service.remove": [string, null];
  "call/rights.list_network": [Holder | null, [Holder, string[]][]];
  "call/rights.grant_network": [[Holder, string[]], null];
  "call/rights.revoke_network": [[Holder, string[]], null];
  "call/rights.list": [Holder | null, HolderInfo[]];
  "call/rights.change": [[Holder, Record<string, string[] | string | null>], null];
  "call/user.add": [[{ name: string; role: string }, Duration], string];
  "call/user.remove": [string, boolean];
  "call/group.remove": [string, boolean];
  "call/s3.key_list": [null, AccessKey[]];
  "call/s3.key_create": [NewKey, AccessKey & { secret_key: string }];
  "call/s3.user_key_create": [[string, NewKey], AccessKey & { secret_key: string }];
  "call/s3.key_remove": [string, boolean];
  "kv/list": [KeyAsked, { records: KeyRecord[]; next: string | null; revision: number }];
  "kv/get": [KeyAsked, KeyRecord | null];
  "kv/put": [KeyAsked, number];
  "kv/delete": [KeyAsked, number];
  "kv/watch": [KeyAsked, { events: KeyRecord[]; next: number }];
  share: [[{ bucket: string; key: string; version: string | null }, number], { path: string; ends_s: number }];
  session: [
    (
      | { link: string }
      | { key: { access_key: string; secret_key: string } }
      | { provider: { ticket: string; query: string } }
    ),
    { proof: string },
  ];
  providers: [{ provider: string; redirect_url: string }, { url: string; ticket: string }];
}
