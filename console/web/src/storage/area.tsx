import { Database, Link2 } from "lucide-react";
import type { ReactNode } from "react";
import type { Area } from "../frame/area";
import { BucketPage } from "./BucketPage";
import { BucketsPage } from "./BucketsPage";
import { useBucket } from "./bucket";
import { LinksPage } from "./links";
import { FolderPage } from "./objects/FolderPage";
import { ObjectPage } from "./objects/ObjectPage";
import { NOTIFICATIONS, REPLICATION } from "./settings/deliveries";
import { CORS, LIFECYCLE } from "./settings/lists";
import { RulesPage, SettingsPage } from "./settings/SettingsPage";
import { UnfinishedUploads } from "./upload";

function UploadsPage(): ReactNode {
  const { name } = useBucket();
  return (
    <BucketPage>
      <UnfinishedUploads bucket={name} />
    </BucketPage>
  );
}

const pages: Area = [
  { path: "buckets", element: <BucketsPage />, nav: { group: "Storage", label: "Buckets", icon: Database } },
  { path: "buckets/:bucket", element: <FolderPage /> },
  { path: "buckets/:bucket/object", element: <ObjectPage /> },
  { path: "buckets/:bucket/settings", element: <SettingsPage /> },
  { path: "buckets/:bucket/lifecycle", element: <RulesPage kind={LIFECYCLE} /> },
  { path: "buckets/:bucket/cors", element: <RulesPage kind={CORS} /> },
  { path: "buckets/:bucket/replication", element: <RulesPage kind={REPLICATION} /> },
  { path: "buckets/:bucket/notifications", element: <RulesPage kind={NOTIFICATIONS} /> },
  { path: "buckets/:bucket/uploads", element: <UploadsPage /> },
  { path: "links", element: <LinksPage />, nav: { group: "Storage", label: "Share links", icon: Link2 } },
];

export const area: Area = pages.map((page) => ({ ...page, service: "s3", action: "s3:read_bucket" }));
