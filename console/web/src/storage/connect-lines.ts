import { shellWord } from "../ui/format";

export type Connection = {
  endpoint: string;
  region: string;
  bucket: string;
  access: string;
  secret: string;
  /** The certificate of a private CA, as PEM. */
  ca: string | null;
  /** The bucket already has a restic repository, which a new password would not open. */
  hasRepository: boolean;
};
export type Client = "aws" | "restic" | "rclone";

function exported(prefix: string, variables: Record<string, string>): string[] {
  return Object.entries(variables).map(([name, value]) => `export ${prefix}${name}=${shellWord(value)}`);
}

/** Lines for sh, bash and zsh. They have no comments, which an interactive zsh would run. */
export function connectLines(
  client: Client,
  { endpoint, region, bucket, access, secret, ca, hasRepository }: Connection,
): string {
  const url = endpoint.replace(/\/$/, "");
  const caFile = `"$HOME"/.config/halo/${new URL(url).host.replace(/[^\w.]/g, "-")}-ca.pem`;
  const key = { ACCESS_KEY_ID: access, SECRET_ACCESS_KEY: secret };
  const aws = ["unset AWS_SESSION_TOKEN", ...exported("AWS_", { ...key, DEFAULT_REGION: region })];
  const restic = resticCommand(ca);
  const passwordFile = `"$HOME"/.config/halo/${shellWord(`restic-${bucket}.password`)}`;
  const openRepository = [`[ ! -s ${passwordFile} ] ||`, `  export RESTIC_PASSWORD_FILE=${passwordFile}`, `${restic} snapshots`];
  const createRepository = [
    `export RESTIC_PASSWORD_FILE=${passwordFile}`,
    '[ -s "$RESTIC_PASSWORD_FILE" ] ||',
    '  (umask 077; head -c 24 /dev/urandom | base64 > "$RESTIC_PASSWORD_FILE")',
    `${restic} snapshots 2>/dev/null || ${restic} init`,
  ];
  const lines = {
    aws: [
      ...aws,
      ...exported("AWS_", { ENDPOINT_URL: url }),
      ca && `export AWS_CA_BUNDLE=${caFile}`,
      // Older versions ignore the variable and would contact Amazon.
      `aws --endpoint-url "$AWS_ENDPOINT_URL" s3 ls ${shellWord(`s3://${bucket}`)}`,
    ],
    restic: [
      ...aws,
      ...exported("RESTIC_", { REPOSITORY: `s3:${url}/${bucket}/restic` }),
      ca && `export RESTIC_CACERT=${caFile}`,
      ...(hasRepository ? openRepository : createRepository),
    ],
    rclone: [
      ...exported("RCLONE_CONFIG_HALO_", { TYPE: "s3", PROVIDER: "Other", ENDPOINT: url, REGION: region, ...key }),
      ca && `export RCLONE_CA_CERT=${caFile}`,
      // Debian 12's rclone fails if this variable is set.
      `AWS_CA_BUNDLE= rclone lsf ${shellWord(`halo:${bucket}`)}`,
    ],
  };
  const folder = (ca || client === "restic") && 'mkdir -p "$HOME"/.config/halo';
  return [folder, ca && `printf '%s\\n' ${shellWord(ca.trim())} > ${caFile}`, ...lines[client]].filter(Boolean).join("\n");
}

/** Debian 12's restic does not read RESTIC_CACERT itself. */
export function resticCommand(ca: string | null): string {
  return ca ? 'restic --cacert "$RESTIC_CACERT"' : "restic";
}
