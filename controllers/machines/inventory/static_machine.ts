// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Helpers for controllers that handle machines of a static provider: readiness, power state and
 * labels.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import {
  InfraMachineStatusSpec_MachinePowerState as Reported,
  MachineStatusSpec_PowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_NOT_READY_CODE,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_TAKEN_BY,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import type {
  InfraMachine,
  InfraMachineStatus,
} from "../../../resources/provider/infra_machine.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import { originLabels } from "./provider_labels.ts";

/** Distinguishes a MachineSetNode from a later one on the same machine. */
export function allocationKey({ labels, created }: Metadata): string {
  return `${labels[LABEL_MACHINE_SET]} ${created?.seconds}`;
}

/** Why the static machine of a MachineSetNode cannot join its cluster yet. */
export function whyNotStarted(
  node: Metadata,
  machine: Found<typeof InfraMachine>,
  status: Found<typeof MachineStatus>,
): Reason | undefined {
  const annotations = machine?.metadata.annotations ?? {};
  if (annotations[ANNOTATION_TAKEN_BY] !== allocationKey(node)) {
    const { [ANNOTATION_NOT_READY_CODE]: code = "", [ANNOTATION_NOT_READY_REASON]: message } =
      annotations;
    return message === undefined
      ? ProviderReason.WaitingForProviderPowerOn()
      : storedReason(code, message);
  }
  const { connected, maintenance, schematic, powerState } = status?.spec ?? {};
  const isUp = connected && maintenance && schematic?.inAgentMode === false &&
    powerState !== Power.OFF;
  return isUp ? undefined : ProviderReason.WaitingForProviderPowerOn();
}

/** Converts the provider's reported power state to the format of MachineStatus. */
export function powerStateOf(report: Found<typeof InfraMachineStatus>): Power {
  if (report?.spec.powerState === Reported.POWER_STATE_ON) return Power.ON;
  return report?.spec.powerState === Reported.POWER_STATE_OFF ? Power.OFF : Power.UNKNOWN;
}

/**
 * Adds the provider's labels to those of a MachineStatus. A static machine is ready to use once it
 * is wiped, whether it is powered on or off.
 */
export function withProviderLabels(
  own: Metadata["labels"],
  { labels }: Metadata,
  { lent, report }: {
    readonly lent?: Found<typeof InfraMachine>;
    readonly report?: Found<typeof InfraMachineStatus>;
  },
): Metadata["labels"] {
  const provider = labels[LABEL_INFRA_PROVIDER_ID];
  if (provider === undefined) return own;
  const all = { ...own, ...originLabels(labels) };
  if (!(LABEL_STATIC_MACHINE in labels)) return all;
  if (lent && LABEL_READY_TO_USE in lent.metadata.labels) all[LABEL_READY_TO_USE] = "";
  else delete all[LABEL_READY_TO_USE];
  for (const [name, value] of Object.entries(report?.metadata.labels ?? {})) {
    if (!name.startsWith("omni.sidero.dev/")) {
      all[`omni.sidero.dev/infra-provider/${provider}/${name}`] = value;
    }
  }
  return all;
}
