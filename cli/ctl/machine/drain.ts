// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine cordon`, `uncordon` and `drain`, and the wait for a stored request. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { DEADLINE_GRACE_MS, findLateness } from "../deadline.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import type { ConnectOptions } from "../connect.ts";
import { acrossRestarts } from "../live_view.ts";
import { readTimeout } from "../usage.ts";
import { readHostNames } from "./name.ts";
import { withMachine } from "./operations.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { type DryRunOptions, printDryRun } from "../plan/dry_run.ts";
import { acceptedOf, type DowntimeOptions } from "../plan/downtime.ts";

const POLL_MS = 1_000;

/** Cordons or uncordons a machine's node. */
export async function runMachineCordon(
  word: string,
  method: "cordon" | "uncordon",
  options: ConnectOptions & DryRunOptions,
): Promise<void> {
  const { dryRun = false } = options;
  await withMachine(word, options, async ({ operations, machine }) => {
    const { effects } = await operations[method]({ machine, dryRun });
    if (dryRun) return printDryRun(`${method} machine ${word}`, effects);
    console.log(`machine ${word} is ${method}ed: ${oneLine(effects.join("; "))}`);
  });
}

/** Drains a machine's node, and waits until its pods are gone. */
export async function runMachineDrain(
  word: string,
  options: ConnectOptions & DryRunOptions & DowntimeOptions & {
    readonly now?: boolean;
    readonly wait: boolean;
    readonly timeout: string;
  },
): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  const { now = false, dryRun = false } = options;
  await withMachine(word, options, async ({ state, operations, machine }) => {
    const { effects } = await operations.drain({
      machine,
      now,
      dryRun,
      acceptDowntime: acceptedOf(options),
    });
    if (dryRun) return printDryRun(`drain machine ${word}`, effects);
    console.log(`machine ${word}: ${oneLine(effects.join("; "))}`);
    if (!options.wait) return;
    await followRequests(state, [machine], untilMs, (request, disruption) => {
      if (request === undefined) {
        throw new CodedError("aborted", `The drain of machine "${word}" was withdrawn`);
      }
      return isDrainOver(request, disruption);
    });
    console.log(`machine ${word} is drained`);
  });
}

type IsDone = (
  request: SpecOf<typeof DisruptionRequest> | undefined,
  disruption: SpecOf<typeof MachineDisruption> | undefined,
  state: State,
) => boolean | Promise<boolean>;

/** Whether the drain of this request has evicted the pods. */
export function isDrainOver(
  { ticket }: SpecOf<typeof DisruptionRequest>,
  disruption: SpecOf<typeof MachineDisruption> | undefined,
): boolean {
  return disruption?.step === Step.READY && disruption.isDrained &&
    disruption.tickets.includes(ticket);
}

/** A reboot is over when the server has deleted its request and uncordoned the node. */
export const isRebootOver: IsDone = (request, disruption) =>
  request === undefined && disruption?.reboot === undefined;

/**
 * Waits until the requests of some machines are done, and prints each new reason to wait once.
 *
 * @param stopsForPerson Also fail at a reason that requires action, although it may end by itself.
 */
export async function followRequests(
  connection: State,
  machines: readonly string[],
  untilMs: number,
  isDone: IsDone,
  stopsForPerson = false,
): Promise<void> {
  const state = acrossRestarts(connection, untilMs);
  const names = await readHostNames(state);
  const open = new Set(machines);
  const printed = new Set<string>();
  const graceEndMs = Date.now() + DEADLINE_GRACE_MS;
  const isLate = async (id: string, cluster = ""): Promise<boolean> => {
    if (Date.now() < graceEndMs) return false;
    const ofCluster = selectionOf({ [LABEL_ITEM_ID]: cluster });
    const waits = await findResources(state, ControllerWait, ofCluster);
    return findLateness(waits, DisruptionRequest, id) !== undefined;
  };
  for (;;) {
    for (const id of open) {
      const request = await findResource(state, DisruptionRequest, id);
      const { metadata, spec: disruption } = await findResource(state, MachineDisruption, id) ?? {};
      const spec = request?.metadata.phase === "running" ? request.spec : undefined;
      if (await isDone(spec, disruption, state)) {
        open.delete(id);
      } else if (disruption?.reason) {
        const line = disruption.step === Step.QUEUED
          ? disruption.reason
          : `${id}: ${disruption.reason}`;
        if (!printed.has(line)) console.log(`  ${oneLine(names.inText(line))}`);
        printed.add(line);
        const needsPerson = findReason(disruption.reasonCode)?.severity === "actionRequired";
        if (stopsForPerson && needsPerson || await isLate(id, metadata?.labels[LABEL_CLUSTER])) {
          const message = oneLine(
            names.inText(`Machine ${id} needs a person: ${disruption.reason}`),
          );
          throw new CodedError("failedPrecondition", `${message}; the request stays on the server`);
        }
      }
    }
    const [first] = open;
    if (first === undefined) return;
    if (Date.now() >= untilMs) {
      throw new CodedError(
        "deadlineExceeded",
        `The timeout has expired, and the server continues; see "${sh`batuta ctl explain machine ${first}`}"`,
      );
    }
    await systemClock.sleep(POLL_MS);
  }
}
