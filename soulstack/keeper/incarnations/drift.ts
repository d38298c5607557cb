// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks whether the hosts of an incarnation (service instance) have drifted from its stored state,
 * with a dry run of the `converge` scenario.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { CONVERGE } from "../../destiny/input/stored.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import { awaitRunEnd } from "../runs/await_end.ts";
import { isOtherInput } from "../runs/input.ts";
import { getScenario } from "../runs/run_spec.ts";
import { type Alongside, startRun } from "../runs/start.ts";
import type { Actor } from "../store/audit.ts";
import { FREE, getIncarnation, LOCKED } from "../store/incarnations.ts";
import { type DriftReport, readDriftReport } from "../runs/drift_report.ts";
import { buildRequestedSpec, explainUncreated } from "./operate.ts";

/** Starts a drift check and returns the ID of its run. */
export async function startDriftCheck(
  fleet: Fleet,
  actor: Actor,
  name: string,
  input: object,
  alongside: Alongside = () => Promise.resolve(),
): Promise<string> {
  const incarnation = await getIncarnation(fleet.sql, fleet.seal, name, [...FREE, ...LOCKED]);
  const order = await buildRequestedSpec(fleet, incarnation, CONVERGE, { input, dry_run: true });
  const { input: contract } = getScenario(await fleet.catalogue.service(order.pin), CONVERGE);
  return await startRun(fleet, actor, "drift", order, alongside, {
    checkedAfter: incarnation.last_run,
    hasOtherInput: isOtherInput(incarnation, contract, order.input),
    drift: { source: actor.source, lastRun: incarnation.last_run },
  }).catch((error) => explainUncreated(fleet, incarnation, CONVERGE, error));
}

/** Runs a drift check and waits for its report. */
export async function checkDrift(
  fleet: Fleet,
  actor: Actor,
  name: string,
  input: object = {},
  signal: AbortSignal = fleet.signal,
): Promise<DriftReport> {
  const run = await startDriftCheck(fleet, actor, name, input);
  const end = await awaitRunEnd(fleet.sql, run, AbortSignal.any([signal, fleet.signal]));
  if (end === undefined) {
    throw new CodedError(
      "unavailable",
      `Stopped waiting for the result. The drift check continues as run ${run}`,
    );
  }
  const report = await readDriftReport(fleet.sql, run);
  if (end.error !== null && report.hosts.every(({ error }) => error === null)) {
    throw problem("validation-failed", `Cannot check "${name}": ${end.error}`);
  }
  return report;
}
