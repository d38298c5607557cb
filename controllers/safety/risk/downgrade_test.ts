// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { KubernetesRolloutSpecSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  MachineUpgradeSpec_Step as Step,
  MachineUpgradeSpecSchema,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { TalosUpgradeStatusSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { findKubernetesDowngrade, findTalosDowngrade, requestedDowngradeId } from "./downgrade.ts";
import { findRiskHold } from "../risk_decision.ts";

const OLD = { version: "1.12.9", talos: "1.12.9" };
const NEW = { version: "1.12.11", talos: "1.12.11" };

Deno.test("a Talos downgrade is found from the start of an upgrade until its rollback ends", () => {
  const changes = (
    record: MessageInitShape<typeof MachineUpgradeSpecSchema>,
    lastUpgradeVersion: string,
    currentUpgradeVersion = "",
  ) =>
    findTalosDowngrade(
      create(MachineUpgradeSpecSchema, record),
      OLD,
      create(TalosUpgradeStatusSpecSchema, { lastUpgradeVersion, currentUpgradeVersion }),
    ).map(({ change }) => change);
  const [found, during] = [["Talos 1.12.9"], [OLD.version, NEW.version] as const];
  deepStrictEqual(changes({ installed: NEW }, NEW.version), found);
  deepStrictEqual(changes({ installed: OLD, target: NEW }, ...during), []);
  deepStrictEqual(changes({ installed: OLD, target: NEW, step: Step.RETURN }, ...during), found);
  deepStrictEqual(changes({ installed: NEW, target: OLD, step: Step.INSTALL }, ...during), found);
  deepStrictEqual(changes({ installed: OLD, target: OLD, rounds: 2 }, ...during), []);
  deepStrictEqual(changes({ installed: NEW }, OLD.version), [], "it has joined with that version");
  deepStrictEqual(changes({ installed: NEW, target: NEW, step: Step.RECOVER }, OLD.version), found);
  const interrupted = { installed: NEW, target: OLD, rounds: 1 };
  deepStrictEqual(changes(interrupted, OLD.version), found);
  deepStrictEqual(changes({ ...interrupted, joinedVersion: NEW.version }, OLD.version), []);
});

Deno.test("a Kubernetes downgrade is found while any component is newer", () => {
  const count = (version: string, machines = {}) =>
    findKubernetesDowngrade(
      create(KubernetesRolloutSpecSchema, {
        version,
        components: { kubelet: { version, machines } },
      }),
      "1.34.9",
    ).length;
  deepStrictEqual(
    [count("1.34.10"), count("1.34.9"), count("1.33.11"), count("1.34.9", { m: "1.35.0" })],
    [1, 0, 0, 1],
  );
});

Deno.test("undoing another tool's Talos upgrade waits, whichever version is asked for", () => {
  const record = create(MachineUpgradeSpecSchema, { installed: NEW, externalVersion: NEW.talos });
  const acceptance = {
    cluster: "c",
    acknowledged: [requestedDowngradeId("c", "Talos", OLD.version)],
  };
  const holdOf = (wanted: typeof OLD) =>
    findRiskHold(findTalosDowngrade(record, wanted, undefined), acceptance)?.code;
  deepStrictEqual([OLD, NEW].map(holdOf), ["UnrequestedDowngrade", undefined]);
});
