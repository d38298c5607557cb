// SPDX-License-Identifier: AGPL-3.0-or-later

/** The fields for the name and the timing of a schedule. @module */

import { type ReactNode, useState } from "react";
import { NumberField, Select, TextField } from "../../core/parts/form.tsx";
import type { JsonObject, Timing } from "../api/replies.ts";
import { splitInterval, UNITS } from "./describe.ts";

export const OVERLAP: Readonly<Record<string, string>> = {
  skip: "Skip the next job",
  queue: "Start the next job afterwards",
  parallel: "Start the next job anyway",
};

/** Returns the fields, and their values as the API takes them. */
export function useTiming(
  before: Timing | undefined,
  errorAt?: (field: string) => string | undefined,
): { fields: ReactNode; value: JsonObject } {
  const [amount, unit] = splitInterval(before?.interval_seconds ?? UNITS.hour);
  const [form, setForm] = useState({
    name: before?.name ?? "",
    schedule_kind: before?.schedule_kind ?? "interval",
    cron_expr: before?.cron_expr ?? "0 2 * * *",
    time_zone: before?.time_zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone,
    overlap_policy: before?.overlap_policy ?? "skip",
    amount,
    unit,
  });
  const bind = <K extends keyof typeof form>(key: K) => ({
    value: form[key],
    error: errorAt?.(key === "amount" ? "interval_seconds" : key),
    onChange: (value: (typeof form)[K]) => setForm({ ...form, [key]: value }),
  });
  const { name, schedule_kind, cron_expr, time_zone, overlap_policy } = form;
  const isCron = schedule_kind === "cron";
  const interval_seconds = form.amount * UNITS[form.unit as keyof typeof UNITS];
  return {
    value: {
      name,
      schedule_kind,
      overlap_policy,
      ...isCron ? { cron_expr, time_zone } : { interval_seconds },
    },
    fields: (
      <>
        <TextField {...bind("name")} label="Name" required />
        <Select
          {...bind("schedule_kind")}
          label="Repeat"
          options={[{ value: "interval", label: "At an interval" }, {
            value: "cron",
            label: "By a cron expression",
          }]}
        />
        {isCron
          ? (
            <>
              <TextField
                {...bind("cron_expr")}
                label="Cron expression"
                required
                hint="Minute, hour, day, month, weekday"
              />
              <TextField
                {...bind("time_zone")}
                label="Time zone"
                required
                suggestions={Intl.supportedValuesOf("timeZone")}
              />
            </>
          )
          : (
            <div className="pair">
              <NumberField
                {...bind("amount")}
                label="Every"
                min={form.unit === "second" ? 30 : 1}
              />
              <Select
                {...bind("unit")}
                label="Unit"
                options={Object.keys(UNITS).map((value) => ({ value, label: `${value}s` }))}
              />
            </div>
          )}
        <Select
          {...bind("overlap_policy")}
          label="While a job is running"
          options={Object.entries(OVERLAP).map(([value, label]) => ({ value, label }))}
        />
      </>
    ),
  };
}
