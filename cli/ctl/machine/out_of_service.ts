// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine out-of-service` and `return-to-service`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { Link } from "../../../resources/link/link.ts";
import { isReady } from "../../../resources/machine/machine_state.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import type { ConnectOptions } from "../connect.ts";
import { readTimeout } from "../usage.ts";
import { awaitRequest, isDrainOver } from "./drain.ts";
import { withMachine } from "./operations.ts";
import { type DryRunOptions, printDryRun } from "../plan/dry_run.ts";

interface WaitOptions extends ConnectOptions, DryRunOptions {
  readonly wait: boolean;
  readonly timeout: string;
}

interface OutOfServiceOptions extends WaitOptions, ConfirmOptions {
  readonly reason: string;
  readonly powerOff?: boolean;
  readonly now?: boolean;
}

/** Takes a machine out of service, and waits for its drain and its shutdown. */
export async function runOutOfService(word: string, options: OutOfServiceOptions): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  const { reason, powerOff = false, now = false, dryRun = false } = options;
  await withMachine(word, options, async ({ state, operations, machine }) => {
    const request = { machine, reason, powerOff, now, dryRun };
    if (powerOff && !dryRun) {
      const { effects } = await operations.takeOutOfService({ ...request, dryRun: true });
      await confirm({ effects, question: `Drain machine ${word} and power it off?` }, options);
    }
    const { effects } = await operations.takeOutOfService(request);
    console.log(`machine ${word}: ${oneLine(effects.join("; "))}`);
    if (dryRun) return console.log("Dry run: nothing was changed");
    if (!options.wait) return;
    await awaitRequest(state, machine, untilMs, async (stored, disruption, current) => {
      if (stored?.outOfService === undefined || stored.outOfService.isReturning) {
        throw new CodedError("aborted", `Machine "${word}" was returned to service meanwhile`);
      }
      if (!isDrainOver(stored, disruption)) return false;
      if (!powerOff || disruption?.shutdown?.ticket === stored.ticket) return true;
      const boot = (await findResource(current, Link, machine).catch(() => undefined))?.spec;
      if (boot === undefined || boot.nodePublicKey === stored.boot) return false;
      throw new CodedError(
        "aborted",
        `Machine "${word}" is drained, but stays on, because it has restarted meanwhile; repeat the command to power it off`,
      );
    }, true);
    console.log(
      `machine ${word} is drained${powerOff ? " and is shutting down" : ""}; afterwards, run ` +
        `"${sh`batuta ctl machine return-to-service ${word}`}"`,
    );
  });
}

/** Returns a machine to service, and waits until its drain has ended. */
export async function runReturnToService(word: string, options: WaitOptions): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  await withMachine(word, options, async ({ state, operations, machine }) => {
    const { dryRun = false } = options;
    const { effects } = await operations.returnToService({ machine, dryRun });
    if (dryRun) return printDryRun(`return machine ${word} to service`, effects);
    console.log(`machine ${word}: ${oneLine(effects.join("; "))}`);
    if (!options.wait) return;
    await awaitRequest(state, machine, untilMs, (request, disruption) => {
      if (request?.outOfService?.isReturning === false) {
        throw new CodedError("aborted", `Machine "${word}" was taken out of service again`);
      }
      const isCordoned = disruption?.purpose === DisruptionPurpose.DRAIN && disruption.cordoned;
      return request?.outOfService === undefined && !isCordoned;
    }, true);
    const member = await findResource(state, ClusterMachineStatus, machine);
    if (member !== undefined && isReady(member)) {
      return console.log(`machine ${word} is in service`);
    }
    throw new CodedError(
      "failedPrecondition",
      `Machine "${word}" is no longer out of service, but is not ready; see "${sh`batuta ctl explain ${word}`}"`,
    );
  });
}
