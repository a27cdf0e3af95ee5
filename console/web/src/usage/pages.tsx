import type { ReactNode } from "react";
import { useProject } from "../api";
import { Bill, Bills, PriceLists } from "./Bills";
import { Statement } from "./Statement";
import { UsageTabs } from "./UsagePage";

function OwnStatement(): ReactNode {
  return (
    <UsageTabs title="Statement">
      <Statement project={useProject().id} />
    </UsageTabs>
  );
}

export const PAGES = { statement: <OwnStatement />, bills: <Bills />, bill: <Bill />, prices: <PriceLists /> };
