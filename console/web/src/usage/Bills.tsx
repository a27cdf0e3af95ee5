import { ReceiptText, Tag } from "lucide-react";
import type { ReactNode } from "react";
import { useParams } from "react-router";
import { path, useApi, useCan, useData } from "../api";
import type { Prices, Statements } from "../api/admin.generated";
import {
  Button,
  Confirm,
  Disclosure,
  Empty,
  Facts,
  FieldRow,
  FormDialog,
  Loaded,
  Name,
  None,
  Page,
  Section,
  Table,
  TextField,
  useDialog,
  type Values,
} from "../ui";
import { MonthBar, meterLabel, NOTHING_YET, useMonth } from "./billing";
import { Statement } from "./Statement";

const TABS = [
  { label: "Statements", to: "/cluster/billing" },
  { label: "Prices", to: "/cluster/billing/prices" },
];

export function Bills(): ReactNode {
  const month = useMonth();
  const url = `admin/v1/usage/${month}`;
  const query = useData([url], (api) => api.get<Statements>(url));
  const currency = query.data?.currency;
  return (
    <Page title="Billing" tabs={TABS}>
      <MonthBar found={query.data} exports={{ Statements: url }} />
      <Table
        label="Statements"
        filter
        query={query}
        rows={query.data?.statements}
        rowKey={({ project }) => project}
        rowName={({ project, name }) => name || project}
        columns={[
          {
            header: "Project",
            cell: ({ project, name }) => (
              <Name to={path`/cluster/billing/projects/${project}?month=${month}`}>{name || project}</Name>
            ),
          },
          { header: "ID", priority: 2, cell: ({ project }) => project },
          {
            header: "Total",
            width: 36,
            numeric: true,
            priority: 1,
            cell: ({ total }) => (currency ? `${total} ${currency}` : <None>No prices</None>),
          },
        ]}
        empty={{ icon: ReceiptText, ...NOTHING_YET }}
      />
    </Page>
  );
}

export function Bill(): ReactNode {
  const { id = "" } = useParams();
  const url = path`admin/v1/usage/${useMonth()}/${id}`;
  const { data } = useData([url], (api) => api.get<Statements>(url));
  return (
    <Page title={data?.statements[0]?.name || id}>
      <Statement project={id} />
    </Page>
  );
}

function SetPrices({ lists, meters }: Prices): ReactNode {
  const [api, last] = [useApi(), lists.at(-1)];
  const save = (values: Values): Promise<unknown> => {
    const prices = Object.fromEntries(meters.map(({ meter }) => [meter, values.text(meter).trim()]).filter(([, price]) => price));
    return api.send("POST", path`admin/v1/prices/${values.text("from")}`, {
      currency: values.text("currency").toUpperCase(),
      prices,
    });
  };
  const fields = (rare: boolean): ReactNode => (
    <div className="grid gap-4 sm:grid-cols-3">
      {meters
        .filter(({ meter }) => /^storage\.(?!STANDARD$)/.test(meter) === rare)
        .map(({ meter, unit }) => (
          <TextField
            key={meter}
            label={meterLabel(meter)}
            hint={`Per ${unit}`}
            name={meter}
            inputMode="decimal"
            placeholder={rare ? "As STANDARD" : "Free"}
            defaultValue={last?.prices[meter]}
          />
        ))}
    </div>
  );
  return (
    <FormDialog
      wide
      title="Set prices"
      description="Closed months keep their prices."
      submit="Save"
      done="Saved the prices"
      onSubmit={save}
    >
      <FieldRow>
        <TextField label="From (UTC)" name="from" type="date" defaultValue={new Date().toISOString().slice(0, 10)} required />
        <TextField label="Currency" name="currency" placeholder="EUR" maxLength={3} defaultValue={last?.currency} required />
      </FieldRow>
      {fields(false)}
      <Disclosure label="Other storage classes">{fields(true)}</Disclosure>
    </FormDialog>
  );
}

export function PriceLists(): ReactNode {
  const [api, show, canChange] = [useApi(), useDialog(), useCan()("cluster:write")];
  const query = useData(["prices"], (client) => client.get<Prices>("admin/v1/prices"));
  const remove = (from: string): void =>
    show(
      <Confirm
        title={`Delete the prices from ${from}`}
        submit="Delete"
        done="Deleted the prices"
        onSubmit={() => api.send("DELETE", path`admin/v1/prices/${from}`)}
      >
        The earlier prices then continue.
      </Confirm>,
    );
  const sections = ({ lists, meters }: Prices): ReactNode =>
    lists.toReversed().map(({ from, currency, prices }) => (
      <Section
        key={from}
        title={`From ${from}`}
        description="Other storage classes cost as much as STANDARD. Everything else is free."
        buttons={canChange && <Button onClick={() => remove(from)}>Delete</Button>}
      >
        <Facts
          facts={Object.fromEntries(
            meters.map(({ meter, unit }) => [meterLabel(meter), meter in prices && `${prices[meter]} ${currency} per ${unit}`]),
          )}
        />
      </Section>
    ));
  const { data } = query;
  return (
    <Page
      title="Prices"
      tabs={TABS}
      buttons={
        canChange &&
        data && (
          <Button kind="primary" onClick={() => show(<SetPrices {...data} />)}>
            Set prices
          </Button>
        )
      }
    >
      <Loaded query={query}>
        {(all) =>
          all.lists.length > 0 ? (
            sections(all)
          ) : (
            <Empty icon={Tag} title="No prices" text="Statements show only quantities until you set prices." />
          )
        }
      </Loaded>
    </Page>
  );
}
