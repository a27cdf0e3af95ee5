// Generated from the Rust types of the same names by: RENEW_DOCS=1 cargo test -p halo-admin typescript

export type Activity = {
  rings: Array<PolicyRing>;
  repairs: Array<RepairJobLine>;
  asks: Array<string>;
};

export type Backup = {
  node: number;
  path: string;
  taken_ms: number;
  on_metadata_disk: boolean;
};

export type BackupState = {
  newest: Backup | null;
  age_s: number | null;
  limit_s: number | null;
  scheduled_on: Array<number>;
  errors: { [key in number]: string };
  protection: Protection;
  held_bytes: number;
  continuous: ContinuousState | null;
  destination: ContinuousState | null;
};

export type BalanceStatus = {
  moves_per_hour: number;
  applying: boolean;
  moves: Array<ServerMove>;
  failed: Array<ServerMove>;
};

export type ChangeOptions = {
  policy: string | null;
  min_part_hours: number | null;
  accept_fewer_domains: boolean;
  dry_run: boolean;
  plan: string | null;
};

export type ChangePlan = {
  done: string;
  warnings?: Array<string>;
  plan: string;
  bytes_moved_estimate: number;
  rings: Array<RingPlan>;
};

export type ClosedContainer = {
  project: string;
  bucket: string;
};

export type ClosedContainers = {
  count: number;
  containers: Array<ClosedContainer>;
};

export type ContinuousState = {
  since_ms: number;
  from_ms: number | null;
  until_ms: number | null;
  bytes: number;
  error: string | null;
};

export type Deliveries = {
  replication: Array<DeliveryLine>;
  events: Array<DeliveryLine>;
};

export type DeliveryLine = {
  bucket: string;
  project: string;
  destination: string;
  backlog: number;
  lag_s: number;
  scanning: boolean;
  failed: number;
  failure: string | null;
  dropped: number;
  error: string | null;
};

export type DeviceChanged = {
  done: string;
  warnings?: Array<string>;
};

export type DeviceLine = {
  device: number;
  node: number;
  path: string;
  state: string;
  problem: string | null;
  capacity_bytes: number;
  used_bytes: number;
  live_bytes: number;
  blobs: number;
  segments: number;
  corrupt_records: number;
  compared_ms: number | null;
};

export type DrainStatus = {
  host: string;
  draining: boolean;
  total: number;
  servers: Array<ServerMove>;
  hosted: Array<HostedPort>;
};

export type EndpointKind = "halo" | "s3" | "webhook" | "amqp";

export type EndpointLine = {
  name: string;
  kind: EndpointKind;
  server: string;
  arn: string;
  projects: Array<string>;
};

export type EndpointLines = {
  endpoints: Array<EndpointLine>;
};

export type Failed = {
  failed: boolean;
};

export type FreeSpace = {
  policy: string;
  pieces: number;
  pieces_needed: number;
  bytes: number | null;
};

export type FullStatus = {
  lifecycle_moves: number | null;
  warnings: Array<ProblemLine>;
  advice: Array<ProblemLine>;
  placement: Array<Placement>;
  survives: Tolerance | null;
  free_space: Array<FreeSpace>;
  closed_containers?: ClosedContainers | null;
  cluster: string;
  taken_ms: number;
  healthy: boolean;
  short_chunks: number | null;
  lost_chunks: number | null;
  nodes: Array<NodeLine>;
  devices: Array<DeviceLine>;
  shards: Array<ShardLine>;
  problems: Array<ProblemLine>;
  deleted_streams: number | null;
  deleted_bytes: number | null;
  metadata_backup: BackupState | null;
  last_passes: LastPasses | null;
  lifecycle: LifecycleLine | null;
  metadata_copies: number | null;
};

export type HostView = {
  name: string;
  alive: boolean;
  unknown: Array<string>;
  features: Array<string>;
  capacity: Resources | null;
  used: Resources;
  enforces_networks: boolean;
  tunnel_address: string | null;
  physical_networks: Array<string>;
  network_error: string | null;
  zone: string;
  disabled: boolean;
  disabled_reason: string | null;
  forced_down: boolean;
  draining: boolean;
  lost: boolean;
  live: LiveFigures | null;
};

export type HostedPort = {
  resource: string;
  stays: boolean;
};

export type HourLine = {
  hour: string;
  meter: string;
  count: string;
  unit: string;
};

export type Hours = {
  project: string;
  hours: Array<HourLine>;
};

export type Import = {
  bucket: string;
  project: string;
  remote: string;
  source: string;
  state: ImportState;
  pass: PassKind;
  started_ms: number;
  progress: PassProgress;
  bytes_per_s: number | null;
  error: string | null;
  notes: Array<string>;
};

export type ImportProblem = {
  key: string;
  version: string;
  reason: string;
};

export type ImportProblems = {
  problems: Array<ImportProblem>;
  next: string | null;
};

export type ImportState = "running" | "paused" | "idle";

export type Imports = {
  imports: Array<Import>;
};

export type LastPasses = {
  search_ended_ms: number | null;
  scrub_ended_ms: number | null;
};

export type Leftover = {
  project: string;
  kind: LeftoverKind;
  id: string;
  name: string;
  bytes: number | null;
};

export type LeftoverKind = "server" | "server_group" | "image" | "volume_backup" | "snapshot" | "volume" | "floatingip" | "loadbalancer" | "port" | "network" | "router" | "security_group" | "bucket";

export type Leftovers = {
  leftovers: Array<Leftover>;
};

export type LifecycleLine = {
  buckets: number;
  due: number;
  waiting_s: number;
};

export type Limit = {
  nodes: number;
  limited_by: Array<string>;
};

export type LiveFigures = {
  agent_version: string;
  age_seconds: number;
  cpus: number;
  cpus_in_use: number;
  memory_mib: number;
  memory_in_use_mib: number;
  disk_gib: number;
  disk_in_use_gib: number;
  vms: { [key in string]: number };
};

export type MemberLine = {
  node: number;
  role: string;
  applied: number | null;
  behind: number | null;
};

export type MoveState = "planned" | "busy" | "moving" | "stays";

export type NewCopies = {
  copies: number;
  force: boolean;
};

export type NewKeyShards = {
  key_shards: number;
};

export type NewQuota = {
  bytes?: number | null;
  objects?: number | null;
};

export type NewRate = {
  bytes_per_second: number | null;
};

export type NodeLine = {
  node: number;
  name: string | null;
  up: boolean;
  address: string | null;
  version: string | null;
  started_ms: number | null;
  last_heard_ms: number | null;
  leads: number;
  syncs: number;
  problem: string | null;
};

export type Overview = {
  status: FullStatus;
  activity: Activity | null;
};

export type PassKind = "copy" | "copy_details" | "verify" | "verify_data";

export type PassProgress = {
  versions: number;
  copied: number;
  bytes: number;
  updated: number;
  removed: number;
  postponed: number;
  problems: number;
};

export type Placement = {
  policy: string;
  device: number;
  node: number;
  region: number;
  zone: number;
  weight: number;
  partitions: number;
  partitions_before: number;
  failed: boolean;
};

export type PolicyRing = {
  policy: string;
  ring: RingStatus;
};

export type PriceList = {
  from: string;
  currency: string;
  prices: { [key in string]: string };
};

export type PricedMeter = {
  meter: string;
  unit: string;
};

export type Prices = {
  lists: Array<PriceList>;
  meters: Array<PricedMeter>;
};

export type ProblemLine = {
  kind: string;
  sentence: string;
};

export type Protection = "held" | "at_risk" | "released";

export type PublicBucket = {
  bucket: string;
  project: string;
  grants: Array<PublicGrant>;
  object_acls: boolean;
  error: string | null;
};

export type PublicBuckets = {
  buckets: Array<PublicBucket>;
  next: number | null;
};

export type PublicGrant = {
  via: string;
  read: boolean;
  list: boolean;
  write: boolean;
  blocked: boolean;
  statement: string | null;
};

export type QuotaLine = {
  bytes: number | null;
  objects: number | null;
};

export type ReceiverLine = {
  device: number;
  total: number;
  copied: number;
  swept: number;
  bytes: number;
  waiting: string | null;
  updated_ms: number | null;
};

export type RepairJobLine = {
  device: number;
  kind: string;
  partitions: number;
  since_ms: number;
};

export type Replacement = {
  dry_run: boolean;
  plan: string | null;
};

export type Resources = {
  vcpus: number;
  memory_mib: number;
  disk_gib: number;
};

export type RestartMode = "off" | "property" | "all";

export type RestartStatus = {
  mode: RestartMode;
  lease_seconds: number;
  protected: number;
  lost: Array<string>;
  undecided: Array<string>;
  not_absorbed: Array<string>;
  stranded: Array<ServerMove>;
};

export type RingPlan = {
  policy: string;
  replicas_moved: number;
  bytes_moved_estimate: number;
  replicas_waiting: number;
};

export type RingStatus = {
  taken_ms: number;
  phase: string;
  paused: boolean;
  reason: string;
  version: number;
  epoch: number;
  previous_version: number | null;
  failed_devices: Array<number>;
  noticed_devices: Array<number>;
  since_ms: number;
  done_ms: number | null;
  bytes_per_second_max: number | null;
  partitions_total: number;
  partitions_copied: number;
  partitions_swept: number;
  bytes_copied: number;
  bytes_total_estimate: number;
  blobs_copied: number;
  bytes_per_second: number;
  eta_s: number | null;
  devices: Array<ReceiverLine>;
  replicas_to_drain: number;
};

export type ServerMove = {
  server: string;
  name: string;
  source: string;
  destination: string | null;
  live: boolean;
  state: MoveState;
  percent: number | null;
  reason: string | null;
};

export type ShardHealth = "ok" | "degraded" | "down";

export type ShardLine = {
  shard: number;
  leader: number | null;
  health: ShardHealth;
  members: Array<MemberLine>;
  short_chunks: number | null;
  lost_chunks: number | null;
  streams: number | null;
  problem: string | null;
  quorum_age_ms: number | null;
  deleted_streams: number | null;
};

export type Statement = {
  project: string;
  name: string;
  lines: Array<StatementLine>;
  total: string;
};

export type StatementLine = {
  meter: string;
  from: string;
  count: string;
  quantity: string;
  unit: string;
  price: string | null;
  cost: string;
};

export type Statements = {
  month: string;
  closed: boolean;
  until: string | null;
  problem: string | null;
  currency: string | null;
  statements: Array<Statement>;
};

export type Tolerance = {
  writes: Limit;
  data: Limit;
  sentence: string;
};

export type Traffic = {
  step_s: number;
  points: Array<TrafficPoint>;
  total: TrafficPoint;
  counted: Array<string>;
  not_counted: Array<string>;
};

export type TrafficPoint = {
  start_ms: number;
  requests: number;
  client_errors: number;
  server_errors: number;
  bytes_in: number;
  bytes_out: number;
  p50_ms: number | null;
  p99_ms: number | null;
};
