// SPDX-License-Identifier: AGPL-3.0-or-later

/** Passes users' power-on and power-off requests to a static provider. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import {
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  InfraMachineConfigSpec_MachinePowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { InfraMachine, InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";

/** Tells the provider to leave a shut-down machine off; otherwise it would power it on again. */
export async function keepOff(state: StateCore, id: string): Promise<void> {
  const config = peekResource(state, InfraMachineConfig, id);
  if (config === undefined) return;
  const spec = {
    ...config.spec,
    powerState: Power.POWER_STATE_DEFAULT,
    powerOffRequestId: crypto.randomUUID(),
  };
  await replaceResource(state, InfraMachineConfig, config, { spec });
}

/**
 * Asks the provider to power a machine on. Throws `failedPrecondition` if no provider would do it.
 */
export async function switchOn(state: StateCore, id: string, isDryRun = false): Promise<void> {
  const refusal = (why: string) =>
    new CodedError("failedPrecondition", `Cannot power on machine "${id}": ${why}`);
  const machine = peekResource(state, InfraMachine, id);
  if (machine === undefined) {
    throw refusal(
      "no provider manages its power; power it on manually, through its BMC or in its " +
        "hypervisor, and it joins by itself",
    );
  }
  const config = peekResource(state, InfraMachineConfig, id);
  if (config?.spec.acceptanceStatus !== Acceptance.ACCEPTED) {
    throw refusal("its provider manages the power of accepted machines only");
  }
  if (config.spec.cordoned) {
    throw refusal(`it is cordoned; run "${sh`batuta ctl provider uncordon ${id}`}"`);
  }
  if (isDryRun) return;
  // A cluster member is powered on anyway. An explicit request would keep it on after it leaves the
  // cluster.
  const powerState = LABEL_CLUSTER in machine.metadata.labels
    ? config.spec.powerState
    : Power.POWER_STATE_ON;
  await replaceResource(state, InfraMachineConfig, config, {
    spec: { ...config.spec, powerState, powerOffRequestId: "" },
  });
}
