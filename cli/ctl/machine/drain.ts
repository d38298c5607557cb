// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine cordon`, `uncordon` and `drain`, and the goal of a stored request. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findLateness } from "../deadline.ts";
import type { ConnectOptions } from "../connect.ts";
import { acrossRestarts } from "../live_view.ts";
import { readTimeout } from "../usage.ts";
import { readHostNames } from "./name.ts";
import { withMachine } from "./operations.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { type DryRunOptions, printDryRun } from "../plan/dry_run.ts";
import { acceptedOf, type DowntimeOptions } from "../plan/downtime.ts";
import { unfinished, waitFor } from "../wait.ts";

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
    await awaitRequest(state, machine, untilMs, (request, disruption) => {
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
 * Waits until the request of a machine is done, and prints each new reason to wait once.
 *
 * @param stopsForPerson Also stop at a reason that requires action, although it may end by itself.
 */
export async function awaitRequest(
  state: State,
  id: string,
  untilMs: number,
  isDone: IsDone,
  stopsForPerson = false,
): Promise<void> {
  const names = await readHostNames(acrossRestarts(state, untilMs));
  const printed = new Set<string>();
  const isOver = async (state: State): Promise<boolean> => {
    const request = await findResource(state, DisruptionRequest, id);
    const disruption = (await findResource(state, MachineDisruption, id))?.spec;
    const spec = request?.metadata.phase === "running" ? request.spec : undefined;
    if (await isDone(spec, disruption, state)) return true;
    const { step, reason = "" } = disruption ?? {};
    const line = step === Step.QUEUED ? reason : `${id}: ${reason}`;
    if (reason !== "" && !printed.has(line)) console.log(`  ${oneLine(names.inText(line))}`);
    printed.add(line);
    return false;
  };
  await waitFor(state, {
    untilMs,
    timeout: unfinished("The request", sh`batuta ctl explain machine ${id}`),
    // Separate watches may disagree for a moment, so direct reads confirm the end.
    isReached: async (watched) => await isOver(watched) && await isOver(state),
    async findStop(state) {
      const { metadata, spec } = await findResource(state, MachineDisruption, id) ?? {};
      if (!spec?.reason) return undefined;
      const message = oneLine(names.inText(`Machine ${id} needs a person: ${spec.reason}`)) +
        "; the request stays on the server";
      const needsPerson = findReason(spec.reasonCode)?.severity === "actionRequired";
      if (stopsForPerson && needsPerson) return { message };
      const cluster = metadata?.labels[LABEL_CLUSTER] ?? "";
      return await findLateness(state, { cluster, type: DisruptionRequest, id }, () => message);
    },
  });
}
