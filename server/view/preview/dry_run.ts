// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends a configuration to a machine as a dry run, to learn whether applying it would reboot the
 * machine.
 *
 * Talos handles one configuration at a time, so only an idle machine is asked. Try mode is recorded
 * in the state before it starts, so the state is checked in the same tick as the call, and
 * `talos/try_mode_order.ts` orders a later try mode request after the call.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import { redactedText } from "../../../controllers/config/config_text.ts";
import { findNodeChange } from "../../../controllers/safety/config_risk/machine_facts.ts";
import { TARGET } from "../../../controllers/shared/talos_target.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { Reboot } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { TalosApi } from "../../../talos/api.ts";
import {
  changedSettings,
  needsRebootByServer,
  type SettingChange,
} from "../../../talos/config/effects/settings.ts";
import type { Configs } from "./configs.ts";
import { type Member, type PreviewContext, readerOf } from "./context.ts";
import { findLagging } from "./differences.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import { nameSettings } from "../../../talos/config/effects/warnings.ts";

/** The result of a dry run. */
export interface DryRunResult {
  readonly reboot: Reboot;
  readonly details: string;
  readonly isRefusal?: true;
}

const TIMEOUT_MS = 5_000;

function isAtRest(state: StateView, { metadata: { id } }: Member): boolean {
  const applied = peekResource(state, ClusterMachineConfigStatus, id)?.spec;
  if (!applied || applied.trial || applied.applyingSha256) return false;
  // A machine with a crash loop or a failed probe is up, and the change may be its revert.
  const failure = peekResource(state, HealthGateFailure, id)?.spec;
  if (failure?.configSha256 && failure.evidence !== Evidence.TIMEOUT) return true;
  return peekResource(state, ClusterMachineStatus, id)?.spec.ready === true;
}

function listChanges(state: StateView, id: string, data: Uint8Array): SettingChange[] {
  const stored = peekResource(state, ClusterMachineConfig, id)?.spec.data;
  if (stored === undefined || stored.length === 0) return [];
  const applied = findLagging({ before: state }, id)?.spec.redactedCurrentMachineConfig;
  const [present, wanted] = applied === undefined
    ? [new TextDecoder().decode(stored), new TextDecoder().decode(data)]
    : [applied, redactedText(data)];
  return changedSettings(present, wanted);
}

/** The result for a change that Talos applies without a reboot. */
function judgeChanges(
  changes: readonly SettingChange[],
  version: string,
  name: string,
): DryRunResult {
  const isUnknown = isUnknownTalos(version);
  if (needsRebootByServer(changes, version)) {
    const verb = isUnknown ? "may take" : "takes";
    return {
      reboot: Reboot.YES,
      details: `The change ${verb} effect only at boot, so the server would reboot ${name}.`,
    };
  }
  const unknown = changes.filter(({ effect }) => isUnknown || effect.isRebootUnknown);
  if (unknown.length === 0) {
    return { reboot: Reboot.NO, details: `${name} says that it needs no reboot.` };
  }
  return {
    reboot: Reboot.UNKNOWN,
    details: `${name} accepts the configuration. Its Talos does not tell whether ${
      nameSettings(unknown)
    } needs a reboot.`,
  };
}

/** Runs the dry run on one idle machine, with that machine's own configuration. */
export async function dryRun(
  { before, after, pause }: PreviewContext,
  configs: Configs,
  talos: Pick<TalosApi, "tryConfiguration">,
  members: readonly Member[],
): Promise<DryRunResult> {
  const unasked = {
    reboot: Reboot.UNKNOWN,
    details:
      "No dry run was possible: every machine is not ready or is applying another configuration.",
  };
  await pause();
  const member = members.find((each) => isAtRest(before, each));
  if (member === undefined) return unasked;
  const { id } = member.metadata;
  const made = await configs.generate(after, id);
  const target = await TARGET.read(member, readerOf(before));
  if (!("data" in made) || target?.credentials === undefined || !isAtRest(before, member)) {
    return unasked;
  }
  const name = before.peek(refOf(ClusterMachineStatus, id))?.metadata.labels[LABEL_NODE_NAME] ?? id;
  const version = peekResource(before, MachineStatus, id)?.spec.talosVersion ?? "";
  const options = { timeoutMs: TIMEOUT_MS };
  try {
    // Not cancelled with the caller: the machine would keep processing it, and a try mode request
    // would stop waiting for it. The machine's summary is dropped, because its diff contains
    // secrets.
    const reboots = await talos.tryConfiguration(target, made.data, options) === "reboots";
    const config = peekResource(after, ClusterMachineConfig, id);
    const current = peekResource(before, ClusterMachineConfigStatus, id);
    if (await findNodeChange(member, { config, current }, readerOf(before)) === "identity") {
      return {
        reboot: Reboot.YES,
        details: `The host name or node IP changes, so the server would drain and reboot ${name}.`,
      };
    }
    if (reboots) return { reboot: Reboot.YES, details: `${name} says that it would reboot.` };
    return judgeChanges(listChanges(before, id, made.data), version, name);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    const words = redactParameters(formatError(error));
    // Up to Talos 1.12, a configuration that cannot be parsed has no error code.
    return codeOf(error) === "invalidArgument" || codeOf(error) === "unknown"
      ? { ...unasked, details: `${name} refuses the configuration: ${words}`, isRefusal: true }
      : { ...unasked, details: `The dry run on ${name} failed: ${words}` };
  }
}
