// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { WaitKind } from "../../../proto/gen/batuta/rollout_pb.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CONTROL_PLANE_ROLE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { listUpNext, orderUpgrades } from "./upgrade_order.ts";

const SPECS = {
  "+": { standing: UpgradeState.CURRENT },
  ".": { standing: UpgradeState.DUE },
  "i": { standing: UpgradeState.DUE, ill: true },
  "p": { standing: UpgradeState.DUE, error: "cannot pull" },
  ">": { standing: UpgradeState.UPGRADING, step: 3 },
  "?": { standing: UpgradeState.CHECKING },
  "a": { standing: UpgradeState.AWAY },
  "r": { standing: UpgradeState.AWAY, reasonCode: "TalosUpgradeInProgress" },
  "l": { standing: UpgradeState.LOCKED, failure: "went back" },
  "f": { standing: UpgradeState.FAILED, failure: "went back" },
  "u": { standing: UpgradeState.UNFIT, error: "no extension" },
};

/**
 * Control planes (the first is the etcd leader) and workers with a parallelism of two, one
 * character each.
 */
function factsOf(picture: string) {
  const machines = picture.split(" ").flatMap((signs, isWorker) =>
    [...signs].map((sign, index) =>
      fakeResource(MachineUpgrade, `${isWorker ? "w" : "c"}${index}`, {
        ...SPECS[sign as keyof typeof SPECS],
        target: { version: "2" },
      }, {
        labels: isWorker ? { [LABEL_MACHINE_SET]: "w" } : { [LABEL_CONTROL_PLANE_ROLE]: "" },
      })
    )
  );
  const sets = [
    fakeResource(MachineSet, "w", { upgradeStrategyConfig: { rolling: { maxParallelism: 2 } } }),
  ];
  return { version: "2", machines, sets, leader: "c0" };
}

function order(picture: string, isReverting = false): string {
  const { next, reason } = orderUpgrades({ ...factsOf(picture), isReverting });
  return reason?.message ?? next.map(({ metadata }) => metadata.id).join();
}

Deno.test("orderUpgrades() takes unhealthy machines first, the leader last, then workers by their strategy", () => {
  const cases = {
    "... .": "c1",
    "..i .": "c2",
    ".>. .": "",
    ".++ .": "c0",
    "+++ ...": "w0,w1",
    "+++ >..": "w1",
    "+++ al..": "w2,w3",
    "+++ p..": "w0",
  };
  for (const [picture, next] of Object.entries(cases)) strictEqual(order(picture), next, picture);
});

Deno.test("orderUpgrades() explains why no machine may start", () => {
  match(order("... ?"), /being checked/);
  match(order("... u"), /stopped at w0/);
  match(order("+++ f."), /stopped at w0/);
  match(order("++a ."), /bring c2 back/);
  match(order(".. ."), /two control planes/);
});

Deno.test("orderUpgrades() lets only a failure block a rollback", () => {
  deepStrictEqual(["... u", "++a .", ".. ."].map((picture) => order(picture, true)), [
    "c1",
    "w0",
    "c1",
  ]);
  match(order("+++ f.", true), /stopped at w0/);
});

Deno.test("listUpNext() names the machines of the next turn, while others are being upgraded", () => {
  const upNext = (picture: string) =>
    listUpNext(factsOf(picture)).map(({ metadata }) => metadata.id).join();
  deepStrictEqual(["... ...", ".>. ...", ">++ l...", "+++ >>+...."].map(upNext), [
    "",
    "c0,c2",
    "w1,w2",
    "w3,w4",
  ]);
});

Deno.test("orderUpgrades() takes a machine that a pause exempts first, where the order allows it", () => {
  const cases = [["... ...", "c0", "c0"], ["..i ...", "c1", "c2"], ["... ...", "w2", "c1"], [
    "+++ ...",
    "w2",
    "w2",
  ]] as const;
  for (const [picture, exempt, first] of cases) {
    const facts = factsOf(picture);
    const heldMachines = new Set(facts.machines.map(({ metadata }) => metadata.id));
    heldMachines.delete(exempt);
    const { next } = orderUpgrades({ ...facts, isReverting: false, heldMachines });
    strictEqual(next[0]?.metadata.id, first, `${picture} except ${exempt}`);
  }
});

Deno.test("a control plane that reboots does not block the upgrade, unlike one that is lost", () => {
  const waitOf = (picture: string) =>
    orderUpgrades({ ...factsOf(picture), isReverting: false }).wait;
  deepStrictEqual(["+r+ .", "+a+ ."].map(waitOf), [WaitKind.NONE, WaitKind.BLOCKED]);
});
