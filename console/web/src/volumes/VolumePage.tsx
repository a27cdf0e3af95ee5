import type { ReactNode } from "react";
import { useParams } from "react-router";
import { sentence } from "../api";
import { byId, nameOf } from "../api/openstack";
import { useVms } from "../compute/requests";
import { Links } from "../network/parts";
import { Bytes, Code, Facts, GIB, LoadError, Notice, Page, Section, Time, visible } from "../ui";
import { Missing } from "../ui/Missing";
import { useVolumeActions } from "./actions";
import { State } from "./parts";
import { useFailure, useVolume } from "./requests";
import { SnapshotTable } from "./Snapshots";
import { isDamaged, isReadOnly, OWN_METADATA, typeLabel, type Volume } from "./volume";

/** A virtio disk's serial number holds only the start of the ID. */
const SERIAL_CHARS = 20;

function Failure({ volume }: { volume: Volume }): ReactNode {
  const message = useFailure(volume);
  return (
    message && (
      <Notice tone="bad" title={isDamaged(volume) ? "The volume is damaged" : "The last operation failed"}>
        {sentence(message)}
      </Notice>
    )
  );
}

export function VolumePage(): ReactNode {
  const [query, vms, actions] = [useVolume(useParams().volume ?? ""), useVms(), useVolumeActions()];
  const volume = query.data;
  if (!volume) return <Missing noun="volume" query={query} />;
  const vm = byId(vms.data, volume.attachments[0]?.server_id);
  const metadata = Object.entries(volume.metadata).filter(([key]) => !OWN_METADATA.includes(key));
  const serial = volume.id.slice(0, SERIAL_CHARS);
  return (
    <Page
      title={nameOf(volume)}
      description={visible(volume.description ?? "")}
      badge={<State item={volume} />}
      menu={actions(volume, vm)}
    >
      <LoadError query={query} />
      <Failure volume={volume} />
      <Facts
        facts={{
          Size: <Bytes value={volume.size * GIB} />,
          "Attached to": vms.isPending ? undefined : <Links page="vms" items={[vm]} />,
          Type: typeLabel(volume.volume_type),
          Image: volume.volume_image_metadata?.image_name ?? null,
          Bootable: volume.bootable === "true" ? "Yes" : "No",
          "Read-only": isReadOnly(volume) ? "Yes" : "No",
          Created: <Time value={volume.created_at} />,
          ID: volume.id,
        }}
      />
      {volume.attachments[0]?.server_id && (
        <Section title="In a Linux VM" description="Mount it by this path. Names such as /dev/vdb can change.">
          <Code label="device path">
            {`/dev/disk/by-id/${volume.attachments[0].device?.startsWith("/dev/vd") ? `virtio-${serial}` : `*${serial}*`}`}
          </Code>
        </Section>
      )}
      <Section title="Snapshots">
        <SnapshotTable volume={volume} />
      </Section>
      {metadata.length > 0 && (
        <Section title="Metadata">
          <Facts facts={Object.fromEntries(metadata)} />
        </Section>
      )}
    </Page>
  );
}
