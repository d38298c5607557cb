// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterProbeStatus,
  ConfigVerification,
  RebootVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { OUTCOME_CHECKS } from "../../safety/evidence/checks.ts";
import { unreadyNetwork, untestedNetwork } from "../../safety/probes/network_tests.ts";
import { findUntestedUpgrade, nameUpgrade } from "../../safety/risk/untested_upgrades.ts";
import { planProbeStatus } from "./probe_status.ts";

type Facts = Parameters<typeof planProbeStatus>[0];

/** Returns a function that plans again, and lists the causes. */
function follow(): (facts: Partial<Facts>) => string[] {
  let current: Facts["current"];
  const slots = [fakeResource(MachineSetSlots, "workers", {})];
  return (facts) => {
    const none = { changes: [], reboots: [], disruptions: [], gone: [], upgrades: {}, skipped: [] };
    const plan = planProbeStatus({ ...none, slots, current, ...facts });
    current = plan.kind === "write" ? fakeResource(ClusterProbeStatus, "c", plan.spec) : undefined;
    return current?.spec.untested.map(({ machine, causes }) => `${machine}: ${causes}`) ?? [];
  };
}

function slotOf(machine: string, checks: readonly string[] | undefined): Partial<Facts> {
  const slot = { machine, ...checks && { baseline: { checks: [...checks] } } };
  return { slots: [fakeResource(MachineSetSlots, "workers", { slots: [slot] })] };
}

Deno.test("a skipped outcome check is untested until that machine is checked, or leaves", () => {
  const plan = follow();
  const skipped = plan(slotOf("a", OUTCOME_CHECKS.filter((check) => check !== "pods")));
  match(skipped.join(), /^a: the outcome checks pods: /);
  deepStrictEqual([plan({}), plan(slotOf("b", OUTCOME_CHECKS))], [skipped, skipped]);
  deepStrictEqual(plan(slotOf("a", OUTCOME_CHECKS)), []);
  match(plan(slotOf("b", undefined)).join(), /^b: .* was not read/);
  deepStrictEqual(plan({ gone: ["b"] }), []);
  const labels = { [LABEL_MACHINE_SET]: "workers" };
  const reboot = fakeResource(MachineDisruption, "a", { reboot: { ticket: "1" } }, { labels });
  match(plan({ disruptions: [reboot] }).join(), /^a: .* was not read/);
});

Deno.test("untested probes outlast their change, and outcome checks that could run", () => {
  const plan = follow();
  const change = fakeResource(ConfigVerification, "a", { probes: [untestedNetwork("no CNI")] }, {
    labels: { [LABEL_MACHINE_SET]: "workers" },
  });
  const expected = ["a: the pod network: no CNI"];
  deepStrictEqual(plan({ changes: [change] }), expected);
  deepStrictEqual(plan(slotOf("a", OUTCOME_CHECKS)), expected);
});

Deno.test("an upgrade is a risk for further machines until pods have tested it on one", () => {
  const [talos, skipped] = ["Talos 1.14.0", [] as string[]];
  let current: Facts["current"];
  const risksAfter = (machine: string, probe: object, next: string, from = "1.13.0"): string => {
    const plan = planProbeStatus({
      ...{ changes: [], slots: [], gone: [], current, upgrades: { talos }, skipped },
      reboots: [
        fakeResource(RebootVerification, machine, {
          phase: Phase.PASSED,
          disruption: "1",
          probes: [probe],
        }),
      ],
      disruptions: [
        fakeResource(MachineDisruption, machine, { id: "1", purpose: DisruptionPurpose.UPGRADE }),
      ],
    });
    current = plan.kind === "write" ? fakeResource(ClusterProbeStatus, "c", plan.spec) : undefined;
    return findUntestedUpgrade(nameUpgrade("Talos", from, "1.14.0"), current?.spec, next)
      .map(({ reason }) => reason.message).join();
  };
  const denied = untestedNetwork("denied");
  deepStrictEqual([
    risksAfter("a", unreadyNetwork("the reboot"), "b"),
    risksAfter("b", denied, "b"),
    risksAfter("b", denied, "c"),
    risksAfter("b", denied, "c", "1.14.1"),
    risksAfter("c", { test: "new-pod", baseline: Result.PASSED, result: Result.PASSED }, "d"),
    risksAfter("d", denied, "e"),
  ], [
    "",
    "",
    `no pod could test the upgrade to ${talos} on b: the pod network: denied`,
    "",
    "",
    "",
  ]);
  current = undefined;
  match(risksAfter("a", denied, "b"), /denied/);
  skipped.push("network");
  deepStrictEqual(risksAfter("a", denied, "b"), "");
});

Deno.test("a failed change of the CNI holds an upgrade before its first machine, but no rollback", () => {
  const none = { changes: [], reboots: [], disruptions: [], slots: [], gone: [], skipped: [] };
  const plan = planProbeStatus({
    ...none,
    upgrades: {},
    current: undefined,
    cniFailure: "no route",
  });
  const { spec } = fakeResource(ClusterProbeStatus, "c", plan.kind === "write" ? plan.spec : {});
  const risksOf = (from: string) =>
    findUntestedUpgrade(nameUpgrade("Talos", from, "1.14.0"), spec, "a");
  match(risksOf("1.13.0")[0]?.reason.message ?? "", /Talos 1\.14\.0, .* CNI has failed: no route/);
  deepStrictEqual(risksOf("1.14.1"), []);
});
