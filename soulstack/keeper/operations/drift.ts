// SPDX-License-Identifier: AGPL-3.0-or-later

/** The API operations that check an incarnation (service instance) for drift. @module */

import * as z from "zod";
import { checkDrift, startDriftCheck } from "../incarnations/drift.ts";
import { writeAudit } from "../store/audit.ts";
import { MAYBE_TEXT, NAME, TEXT, TIME, VALUES } from "./fields.ts";
import { requireIncarnation } from "./incarnations.ts";
import { LEFT_OUT, listLeftOut } from "./members.ts";
import { operation } from "./operation.ts";
import { TASK } from "./runs.ts";

const DRIFT = z.enum(["clean", "drifted", "unsupported", "failed"]);
const DRIFT_TASK = TASK.omit({ place: true, attempts: true, error_code: true }).extend({
  idx: z.int(),
  changed: z.boolean(),
});

export const START_DRIFT_CHECK = operation({
  route: "POST /incarnations/{name}/drift-checks",
  right: "incarnation.check-drift",
  name: "incarnation.start-drift-check",
  summary: "Start a drift check of a service instance as a run, without waiting for its result",
  input: { name: NAME, input: VALUES.default({}) },
  status: 202,
  reply: z.object({ incarnation: TEXT, apply_id: TEXT }),
  async run(call, { name: incarnation, input }) {
    await requireIncarnation(call, incarnation);
    const apply_id = await startDriftCheck(
      call.fleet,
      call.actor,
      incarnation,
      input,
      (sql, run) =>
        writeAudit(sql, call.actor, "incarnation.drift_check_started", { incarnation }, run),
    );
    return { incarnation, apply_id };
  },
});

export const CHECK_DRIFT = operation({
  route: "POST /incarnations/{name}/check-drift",
  right: "incarnation.check-drift",
  summary: "Check a service instance's hosts for drift, by a dry run of its converge scenario",
  input: { name: NAME, input: VALUES.optional() },
  reply: z.object({
    incarnation: TEXT,
    scenario_ref: TEXT,
    apply_id: TEXT,
    checked_at: TIME,
    left_out_hosts: LEFT_OUT,
    hosts: z.array(
      z.object({ sid: TEXT, status: DRIFT, error: MAYBE_TEXT, tasks: z.array(DRIFT_TASK) }),
    ),
    summary: z.record(
      z.enum([...DRIFT.options, ...DRIFT.options.map((status) => `hosts_${status}`)]),
      z.int(),
    ),
  }),
  async run(call, { name, input }) {
    await requireIncarnation(call, name);
    const report = await checkDrift(call.fleet, call.actor, name, input, call.signal);
    const counts = Object.entries(report.summary).map(([key, count]) => [`hosts_${key}`, count]);
    return {
      ...report,
      incarnation: name,
      scenario_ref: "converge",
      left_out_hosts: await listLeftOut(call, name),
      summary: { ...report.summary, ...Object.fromEntries(counts) },
      hosts: report.hosts.map((host) => ({
        ...host,
        tasks: host.tasks.map((task) => ({
          ...task,
          idx: task.plan_index,
          changed: task.status === "changed",
        })),
      })),
    };
  },
});
