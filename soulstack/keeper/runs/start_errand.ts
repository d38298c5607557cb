// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts an errand (an ad-hoc call of one module on one host) and audits it. @module */

import type { Fleet } from "../fleet.ts";
import { type Alongside, startRun } from "./start.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { MemberRow } from "../store/runs.ts";
import type { Errand } from "../errands/errand.ts";
import { subjectOf } from "../errands/output_mask.ts";

const NO_SOURCES = { name: "", git: "", ref: "", commit: "", destinies: [] };
const MAX_AUDITED_LENGTH = 1000;

/** Starts an errand that passed `checkErrand`, and returns the ID of its run. */
export function startErrand(
  fleet: Fleet,
  actor: Actor,
  { errand, host, isDry }: { errand: Errand; host: MemberRow; isDry: boolean },
  alongside?: Alongside,
): Promise<string> {
  const order = { pin: NO_SOURCES, errand, input: {}, hosts: [host], isDry, nowMs: Date.now() };
  return startRun(fleet, actor, "errand", order, async (sql, run) => {
    await alongside?.(sql, run);
    await writeAudit(sql, actor, "errand.started", {
      sid: host.sid,
      module: errand.module,
      subject: subjectOf(errand).slice(0, MAX_AUDITED_LENGTH).toWellFormed(),
      dry_run: isDry,
    }, run);
  });
}
