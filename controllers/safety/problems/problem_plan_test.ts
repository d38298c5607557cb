// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { evaluate } from "../evidence/checks.ts";
import { fakeComponents, liveStatus } from "../evidence/testing.ts";
import { planProblems, type ProblemFacts, STARTING_MS } from "./problem_plan.ts";

const BOOTING = { ...liveStatus(true), stage: Stage.MACHINE_STAGE_BOOTING };
const WAITING = [{ id: "ext-tailscale", message: "Waiting for extension service config" }];
const WAIT = 'the boot waits for service ext-tailscale: "Waiting for extension service config"';
const IMAGE = { version: "1.13.9", talos: "1.13.9", schematic: "" };
const PEER = { peerUrls: ["https://10.0.0.1:2380"], addresses: ["10.9.0.1"], routed: ["10.9.0.1"] };

function plan(facts: Partial<ProblemFacts>) {
  return planProblems({
    ...{ live: liveStatus(true), pressure: [], diagnostics: [], failedVolumes: [] },
    ...{ pendingServices: [], varPercent: undefined, etcd: undefined, keptImage: undefined },
    ...{ stored: [], nowMs: 0 },
    ...facts,
  });
}

function reported(facts: Partial<ProblemFacts>): string[] {
  return plan(facts).problems.flatMap(({ isLasting, message }) => isLasting ? message : []);
}

Deno.test("each fault is reported, at once or after it has outlasted a boot, and clears", () => {
  const rows: [Partial<ProblemFacts>, message: string, isAtOnce: boolean][] = [
    [{ pressure: ["DiskPressure"] }, "the Node has DiskPressure", true],
    [{ pressure: ["NetworkUnavailable"] }, "the Node has NetworkUnavailable", false],
    [{ diagnostics: [{ id: "kubelet-csr", message: "x" }] }, "Talos reports kubelet-csr: x", true],
    [{ failedVolumes: [{ id: "u-a", error: "x" }] }, "Talos cannot use the volume u-a: x", false],
    [{ live: BOOTING, pendingServices: WAITING }, WAIT, false],
    [{ varPercent: 81 }, "/var is 81% full", true],
    [{ etcd: PEER }, "the etcd peer address was 10.0.0.1, is now 10.9.0.1", true],
    [
      { keptImage: { talos: "1.12.4", desired: IMAGE } },
      "the machine runs Talos 1.12.4, not the cluster's 1.13.9",
      true,
    ],
  ];
  for (const [facts, message, isAtOnce] of rows) {
    deepStrictEqual(reported(facts), isAtOnce ? [message] : []);
    strictEqual(plan(facts).dueInMs, isAtOnce ? undefined : STARTING_MS);
    const later = { ...facts, stored: plan(facts).problems, nowMs: STARTING_MS };
    deepStrictEqual(reported(later), [message]);
    const stored = plan(later).problems;
    deepStrictEqual([reported({ stored }), reported({ stored, live: undefined })], [[], [message]]);
  }
});

Deno.test("a failed call neither ends a boot's wait nor begins one", () => {
  const waiting = { live: BOOTING, pendingServices: WAITING };
  const stored = plan({ ...waiting, stored: plan(waiting).problems, nowMs: STARTING_MS }).problems;
  deepStrictEqual(reported({ live: BOOTING, pendingServices: undefined, stored }), [WAIT]);
  deepStrictEqual(plan({ live: BOOTING, pendingServices: undefined }).problems, []);
});

Deno.test("a second address, no address, a host name and a custom build are no faults", () => {
  for (
    const facts of [
      { etcd: { ...PEER, addresses: ["10.9.0.1", "10.0.0.1"] } },
      { etcd: { ...PEER, addresses: ["fd00::1"], peerUrls: ["https://[FD00:0::1]:2380"] } },
      { etcd: { ...PEER, routed: [] } },
      { etcd: { ...PEER, peerUrls: ["https://etcd.example:2380"] } },
      { keptImage: { talos: "1.13.9-board", desired: IMAGE } },
    ]
  ) deepStrictEqual(plan(facts).problems, []);
});

Deno.test("the health gate quotes the same service", () => {
  const components = { ...fakeComponents(false), pendingServices: WAITING };
  const { findings } = evaluate({ isControlPlane: false, live: BOOTING, components });
  deepStrictEqual(findings, [{ check: "talos", message: WAIT }]);
});
