// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import type { LiveView } from "../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Step as Step } from "../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CONNECTED, LABEL_CONTROL_PLANE_ROLE } from "../labels.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { ClusterMachineStatus } from "./cluster_machine.ts";
import { planUpgrade } from "./upgrade_summary.ts";

const ORDER = "drain and reboot (one by one, etcd's leader last)";

/** The plan for a control plane that is in a step of its upgrade from 1.13.9 to 1.14.0. */
function planIn(step: Step, talosVersion: string): string[] {
  const [installed, target] = ["1.13.9", "1.14.0"].map((version) => ({ version, talos: version }));
  const labels = { [LABEL_CONTROL_PLANE_ROLE]: "", [LABEL_CONNECTED]: "" };
  const specs: Record<string, object> = {
    [MachineUpgrade.type]: create(MachineUpgrade.schema, { step, installed, target }),
    [ClusterMachineStatus.type]: create(ClusterMachineStatus.schema, { ready: true }),
  };
  const metadata = { id: "m", labels };
  // The cast is safe: the plan reads no other metadata of these resources.
  const view = (({ type }: { type: string }) =>
    new Map(
      type in specs ? [["m", { metadata, spec: specs[type] }]] : [],
    )) as unknown as LiveView;
  return planUpgrade(view, "one", create(ClusterSpecSchema, { talosVersion }))
    .flatMap(({ talos, treatment }) => [talos, treatment]);
}

for (const step of [Step.INSTALL, Step.REBOOT, Step.RETURN, Step.RECOVER]) {
  Deno.test(`an undo in the step ${Step[step]} plans the machine's rollback`, () => {
    deepStrictEqual(planIn(step, "1.13.9"), [
      "1.14.0 → 1.13.9 (downgrade)",
      `downgrade etcd to 3.6, then ${ORDER}`,
    ]);
    deepStrictEqual(planIn(step, "1.14.0"), ["1.13.9 → 1.14.0", ORDER]);
  });
}

Deno.test("an undo before the installation plans nothing", () => {
  for (const step of [Step.NONE, Step.DRAIN, Step.PREPARE_ETCD]) {
    deepStrictEqual(planIn(step, "1.13.9"), ["1.13.9", "nothing to do"]);
  }
});
