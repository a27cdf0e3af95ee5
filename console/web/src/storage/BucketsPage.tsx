import { Database, Plus } from "lucide-react";
import { type ReactNode, useRef } from "react";
import { useNavigate } from "react-router";
import { ApiError, useCan } from "../api";
import {
  Amount,
  Badge,
  Button,
  Bytes,
  Checkbox,
  FormDialog,
  type MenuItems,
  Name,
  Page,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../ui";
import { type BucketSummary, useBucketNamed, useBuckets } from "./bucket";
import { Connect, useCanConnect } from "./Connect";
import { PublicBadge, useExposures } from "./exposure";
import { DeleteBucket } from "./jobs/dialogs";
import { bucketNameProblem, isS3Name, NAME_RULE } from "./names";
import { s3 } from "./s3";
import { setVersioning } from "./settings/forms";

function CreateBucket(): ReactNode {
  const bucketNamed = useBucketNamed();
  const buckets = useBuckets();
  const navigate = useNavigate();
  const created = useRef("");
  const create = async (values: Values): Promise<void> => {
    const bucket = bucketNamed(values.text("name").trim());
    const problem = bucketNameProblem(bucket.name);
    if (problem) throw new Error(problem);
    if (created.current !== bucket.name) {
      // S3 reports success for a bucket that the project already has.
      const { data } = await buckets.refetch();
      if (data?.some(({ name }) => name === bucket.name)) throw new Error("This project already has a bucket of that name.");
      await s3(bucket, { method: "PUT" }).catch((error: unknown) => {
        const isTaken = error instanceof ApiError && error.code === "BucketAlreadyExists";
        throw isTaken ? new Error("Another project has a bucket of that name. Choose a different one.") : error;
      });
      created.current = bucket.name;
    }
    if (values.has("versioning")) await setVersioning(bucket, "Enabled");
    await navigate(bucket.url);
  };
  return (
    <FormDialog title="Create bucket" submit="Create bucket" done="Created the bucket." onSubmit={create}>
      <TextField label="Name" name="name" required hint={`${NAME_RULE}. It cannot be changed.`} />
      <Checkbox label="Versioning" name="versioning" hint="Keeps overwritten and deleted files, so that you can restore them." />
    </FormDialog>
  );
}

export function BucketsPage(): ReactNode {
  const buckets = useBuckets();
  const bucketNamed = useBucketNamed();
  const show = useDialog();
  const navigate = useNavigate();
  const canWrite = useCan()("s3:write_bucket");
  const canConnect = useCanConnect();
  const exposures = useExposures();
  const nameCell = ({ name }: BucketSummary): ReactNode => (
    <span className="flex gap-2 *:min-w-0">
      <Name to={isS3Name(name) ? bucketNamed(name).url : undefined}>{name}</Name>
      {!isS3Name(name) && <Badge>Swift only</Badge>}
      <PublicBadge exposure={exposures.data?.find(({ bucket }) => bucket === name)} />
    </span>
  );
  const actions = (name: string): MenuItems => [
    canConnect && { label: "Connect", onSelect: () => show(<Connect bucket={name} />) },
    { label: "Settings", onSelect: () => navigate(`${bucketNamed(name).url}/settings`) },
    canWrite && { label: "Delete", danger: true, onSelect: () => show(<DeleteBucket bucket={bucketNamed(name)} />) },
  ];
  return (
    <Page
      title="Buckets"
      buttons={
        canWrite && (
          <Button kind="primary" icon={Plus} onClick={() => show(<CreateBucket />)}>
            Create bucket
          </Button>
        )
      }
    >
      <Table
        filter
        label="Buckets"
        query={buckets}
        rows={buckets.data}
        rowKey={({ name }) => name}
        columns={[
          { header: "Name", cell: nameCell },
          { header: "Objects", numeric: true, width: 36, priority: 2, cell: ({ objects }) => <Amount value={objects} /> },
          {
            header: "Size",
            numeric: true,
            width: 28,
            priority: 1,
            cell: ({ bytes, old_bytes }) => <Bytes value={bytes + old_bytes} />,
          },
          {
            header: "In old versions",
            numeric: true,
            width: 36,
            priority: 3,
            cell: ({ old_bytes }) => <Bytes value={old_bytes} />,
          },
          { header: "Created", width: 44, priority: 2, cell: ({ created_ms }) => <Time value={created_ms} /> },
        ]}
        actions={({ name }) => (isS3Name(name) ? actions(name) : [])}
        empty={{
          icon: Database,
          title: "No buckets yet",
          text: "A bucket holds files and backups, for this console and any S3 client.",
          action: canWrite && <Button onClick={() => show(<CreateBucket />)}>Create the first bucket</Button>,
        }}
      />
      {buckets.data && exposures.error && <p className="text-muted">The console could not check which buckets are public.</p>}
      {buckets.data?.some(({ name }) => !isS3Name(name)) && (
        <p className="text-muted">
          Containers marked “Swift only” have names that S3 does not allow. Open them with a Swift client.
        </p>
      )}
    </Page>
  );
}
