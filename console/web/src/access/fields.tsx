import { type ReactNode, useState } from "react";
import { ApiError, useSession } from "../api";
import { Badge, FieldRow, None, parseTime, plural, SelectField, TextField, Time, type Values } from "../ui";

const DAY_MS = 86_400_000;
export const NEW_PASSWORD = {
  type: "password",
  autoComplete: "new-password",
  required: true,
  minLength: 8,
  hint: "At least 8 characters.",
};

export function NewPasswordFields({ label = "New password" }: { label?: string }): ReactNode {
  return (
    <FieldRow>
      <TextField label={label} name="password" {...NEW_PASSWORD} />
      <TextField
        label={`Repeat the ${label.toLowerCase()}`}
        name="repeated"
        type="password"
        autoComplete="new-password"
        required
      />
    </FieldRow>
  );
}

export function newPassword(values: Values): string {
  if (values.text("password") !== values.text("repeated")) throw new Error("The two passwords differ. Type them again.");
  return values.text("password");
}

export function ExpiryField(): ReactNode {
  const [days, setDays] = useState("");
  const until = useSession().access_until_ms;
  const hint = until && (
    <>
      Unless you log in again, it stops working on <Time value={until} />.
    </>
  );
  const options = [
    { value: "", label: "Never" },
    ...[1, 7, 30, 90, 365].map((count) => ({ value: String(count), label: `In ${plural(count, "day")}` })),
    { value: "date", label: "On a date" },
  ];
  return (
    <FieldRow>
      <SelectField
        label="Expires"
        name="days"
        hint={hint}
        options={options}
        value={days}
        onChange={(event) => setDays(event.target.value)}
      />
      {days === "date" && (
        <TextField label="Date and local time" name="date" type="datetime-local" max="9999-01-01T00:00" required />
      )}
    </FieldRow>
  );
}

export function expiryMs(values: Values): number | undefined {
  if (!values.text("days")) return undefined;
  const ms = values.has("date") ? Date.parse(values.text("date")) : Date.now() + Number(values.text("days")) * DAY_MS;
  if (ms > Date.now()) return ms;
  throw new Error("Choose an expiry in the future.");
}

export function Expiry({ at }: { at?: string | null }): ReactNode {
  if (!at) return <None>Never</None>;
  return parseTime(at).getTime() > Date.now() ? (
    <Time value={at} />
  ) : (
    <span title={at}>
      <Badge tone="warn">Expired</Badge>
    </span>
  );
}

export function explainDuplicate(error: unknown): never {
  const isDuplicate = error instanceof ApiError && error.status === 409 && error.message.includes("Duplicate");
  throw isDuplicate ? new Error("This name is already in use. Choose another one.") : error;
}
