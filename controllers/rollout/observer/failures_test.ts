// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Check, Finding } from "../../safety/evidence/checks.ts";
import { type Failure, findGateFailure, findLateFailure } from "./failures.ts";
import { advanceHistory, type History } from "./history.ts";
import type { Circumstances } from "../../safety/evidence/lasting_faults.ts";
import { ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";

/** A machine in one second after its change. */
interface Moment extends Circumstances {
  readonly failing?: readonly Check[];
  readonly outcomes?: readonly Finding[];
  /** The seconds at which services have exited. */
  readonly exits?: Readonly<Record<string, readonly number[]>>;
  readonly pods?: Readonly<Record<string, { restarts: number; isDown: boolean }>>;
  readonly instances?: { readonly kubelet: string };
  readonly readySince?: string;
  readonly awaited?: string;
  readonly isTimedOut?: boolean;
  readonly isAfterGate?: boolean;
  readonly isDisturbed?: boolean;
  readonly isProbeFailed?: boolean;
  readonly hasRebooted?: boolean;
  readonly isNewChange?: boolean;
  readonly isServerRestarted?: boolean;
}

/** Polls like the observer, and returns each change of the failure with its second. */
function reports(at: (second: number) => Moment, tolerated: string[] = [], seconds = 280) {
  const seen: { second: number; summary: string }[] = [];
  let history: History | undefined;
  let stored: Failure | undefined;
  for (let second = 0; second < seconds; second += 3) {
    const { failing = [], exits = {}, pods = {}, isTimedOut = false, ...moment } = at(second);
    const nowMs = second * 1000;
    const probe = moment.isProbeFailed ? create(ProbeSchema, { kind: "pull" }) : undefined;
    const isNew = moment.isServerRestarted || moment.isNewChange;
    history = advanceHistory(isNew ? undefined : history, {
      ...moment,
      findings: [...failing.map((check) => ({ check, message: check })), ...moment.outcomes ?? []],
      exits: new Map(Object.entries(exits)),
      pods: Object.entries(pods).map(([name, { restarts, isDown }]) => ({
        ...{ name, image: "", versions: {}, isRendered: true },
        status: { restarts, isReady: !isDown, reason: isDown ? "CrashLoopBackOff" : "" },
      })),
    }, {
      stage: moment.isAfterGate ? "inRollout" : "inGate",
      tolerated,
      beginsInRecovery: moment.hasRebooted === true || stored !== undefined,
      isRunning: true,
      hasFailedProbe: probe !== undefined,
      isDisturbed: moment.isDisturbed === true,
      nowMs,
    });
    if (moment.isNewChange) stored = undefined;
    const find = moment.isAfterGate ? findLateFailure : findGateFailure;
    stored = find({ stored, history, tolerated, probe, isTimedOut, nowMs });
    const { summary = "" } = stored ?? {};
    if (summary !== (seen.at(-1)?.summary ?? "")) seen.push({ second, summary });
  }
  return seen;
}

/** A service that exits every 6 seconds in a period. Talos keeps only the latest events. */
function exitsOf(second: number, from: number, to = Infinity): number[] {
  const count = Math.max(0, Math.floor((Math.min(second, to) - from) / 6) + 1);
  return Array.from({ length: count }, (_, at) => 1_000 + from + 6 * at).slice(-20);
}

/** The kubelet's restarts of a container that exits at once, as Talos polls them every 15 seconds. */
function crashingPod(second: number, from: number, phase: number, before = 0) {
  const age = second - (second + phase) % 15 - from;
  if (age < 0) return { restarts: before, isDown: false };
  return { restarts: [1, 12, 33, 74, 155].filter((each) => each <= age).length, isDown: true };
}

const kubeletLoop = (second: number): Moment => ({
  failing: ["kubelet"],
  exits: { kubelet: exitsOf(second, 2) },
});

Deno.test("a service that keeps exiting is reported within half a minute", () => {
  deepStrictEqual(reports(kubeletLoop), [{
    second: 21,
    summary: "kubelet keeps exiting",
  }]);
  const both = (second: number): Moment => ({
    failing: ["kubelet", "services"],
    exits: { kubelet: exitsOf(second, 2), cri: exitsOf(second, 2) },
  });
  deepStrictEqual(reports(both).map(({ summary }) => summary), ["containerd keeps exiting"]);
});

Deno.test("a static pod that keeps exiting is reported within a minute, at any phase of the polls", () => {
  for (const name of ["kube-apiserver", "kube-scheduler"] as const) {
    for (let phase = 0; phase < 15; phase++) {
      for (const [from, before] of [[4, 0], [24, 0], [24, 7]] as const) {
        const [first, next] = reports((second) => ({
          failing: second < from ? [] : [name],
          pods: { [name]: crashingPod(second, from, phase, before) },
        }));
        deepStrictEqual([first?.summary, next], [`${name} keeps exiting`, undefined]);
        ok(first && first.second <= 60, `second ${first?.second} at phase ${phase}`);
      }
    }
  }
});

Deno.test("the controller manager may exit while the API server is away", () => {
  for (let phase = 0; phase < 15; phase++) {
    for (const back of [20, 40, 80]) {
      // It waits for the end of its back-off, and then stays up.
      const up = [12, 33, 74, 155].find((each) => each + 5 > back) ?? 0;
      const found = reports((second) => {
        const pod = crashingPod(Math.min(second, up + 20), 5, phase);
        const isDown = pod.isDown && second - (second + phase) % 15 < up + 5;
        const failing: Check[] = second < back ? ["kube-apiserver-readyz"] : [];
        return {
          failing: isDown ? [...failing, "kube-controller-manager"] : failing,
          pods: { "kube-controller-manager": { restarts: pod.restarts, isDown } },
        };
      });
      deepStrictEqual(found, [], `phase ${phase}, back after ${back}`);
    }
  }
});

Deno.test("old exits, a few exits at boot, and a failure from before the change are no crash loop", () => {
  const failing: Check[] = ["kubelet", "kube-apiserver"];
  deepStrictEqual(reports(() => ({ failing, exits: { kubelet: exitsOf(0, -600) } })), []);
  deepStrictEqual(
    reports((second) => ({ failing, exits: { kubelet: exitsOf(second, 2, 15) } })),
    [],
  );
  deepStrictEqual(reports(kubeletLoop, ["kubelet"]), []);
  // After a reboot the count continues, and the first start may fail.
  const rebooted = (second: number) => ({ restarts: second < 20 ? 9 : 10, isDown: second < 35 });
  deepStrictEqual(
    reports((second) => ({ failing, pods: { "kube-apiserver": rebooted(second) } })),
    [],
  );
});

Deno.test("a failure outlasts a server restart, and ends when the component runs again", () => {
  const found = reports((second) => ({
    failing: second < 120 ? ["kubelet"] : [],
    exits: { kubelet: exitsOf(second, 2, 120) },
    isServerRestarted: second === 60,
  }));
  deepStrictEqual(found.map(({ second, summary }) => [second, summary]), [
    [21, "kubelet keeps exiting"],
    [132, ""],
  ]);
});

Deno.test("a probe that passed before the change must keep failing to be reported", () => {
  deepStrictEqual(reports((second) => ({ isProbeFailed: second < 12 })), []);
  deepStrictEqual(
    reports((second) => ({ isProbeFailed: true, isServerRestarted: second === 60 })),
    [{ second: 15, summary: "the pull probe fails" }],
  );
});

Deno.test("without evidence, a rebooted machine fails five minutes after its boot", () => {
  const [first] = reports(() => ({ failing: ["node"], hasRebooted: true }), [], 400);
  strictEqual(first?.second, 300);
});

const FAULT: Finding = { check: "daemon-sets", item: "cni", message: "cni is down" };

Deno.test("a failed outcome check is reported once it has lasted, and until it is disproved", () => {
  const outcomes = [FAULT];
  const unknown = [{ ...FAULT, isInconclusive: true }];
  const cases: Readonly<Record<string, readonly [(second: number) => Moment, number[]]>> = {
    "lasting": [() => ({ outcomes }), [30]],
    "ready between crashes": [(second) => second % 9 === 6 ? {} : { outcomes }, [30]],
    "passing": [(second) => second < 85 && second % 60 < 25 ? { outcomes } : {}, []],
    "returning": [(second) => second % 60 < 25 ? { outcomes } : {}, [126]],
    "single missed probes": [(second) => second % 60 === 0 ? { outcomes } : {}, []],
    "recovered": [(second) => second <= 60 ? { outcomes } : {}, [30, 72]],
    "inconclusive": [() => ({ outcomes: unknown }), []],
    "unknown later": [(second) => ({ outcomes: second < 60 ? outcomes : unknown }), [30]],
    "a restarted server": [(second) => ({ outcomes, isServerRestarted: second === 60 }), [30]],
    "without etcd": [() => ({ outcomes, failing: ["etcd"] }), []],
    "after a boot": [() => ({ outcomes, hasRebooted: true }), [180]],
    "a slow start": [() => ({ outcomes: [{ ...FAULT, isStarting: true }], hasRebooted: true }), []],
    "a back-off that outlasts the revert": [(second) => ({
      outcomes: second < 150 ? outcomes : [],
      isNewChange: second === 60,
    }), [30, 60]],
  };
  for (const [name, [at, seconds]] of Object.entries(cases)) {
    deepStrictEqual(reports(at).map(({ second }) => second), seconds, name);
  }
});

Deno.test("failed calls do not shorten the time that a rebooted machine has", () => {
  const counts = [false, true].map((isInconclusive) =>
    reports(
      () => ({
        outcomes: [{ check: "node", message: "", isInconclusive }],
        hasRebooted: true,
      }),
      [],
      400,
    ).length
  );
  deepStrictEqual(counts, [1, 0]);
});

Deno.test("a kubelet or a Node that stays unready fails, unless something else explains it", () => {
  const node = { failing: ["node", "node-lease"], areOthersReady: true } as const;
  const kubelet = { ...node, failing: ["kubelet", "node"], isKubeletUnhealthy: true } as const;
  deepStrictEqual(reports(() => node), [{ second: 45, summary: "node" }]);
  deepStrictEqual(reports(() => kubelet), [{ second: 45, summary: "kubelet" }]);
  deepStrictEqual(reports((second) => second < 90 ? node : {}).at(-1)?.summary, "");
  deepStrictEqual(reports((second) => second < 40 ? kubelet : {}), []);
  deepStrictEqual(reports(() => node, ["node"]), []);
  deepStrictEqual(reports(() => ({ ...node, areOthersReady: false })), []);
  deepStrictEqual(reports(() => ({ ...kubelet, isKubeletUnhealthy: false })), []);
  deepStrictEqual(reports(() => ({ ...node, hasRebooted: true })), []);
});

Deno.test("a Node that is unready again after a recovery fails, unless a restart explains it", () => {
  const flaps = (...starts: number[]) => (second: number): Moment => ({
    failing: starts.some((start) => second >= start && second < start + 6) ? ["node"] : [],
    areOthersReady: true,
  });
  const twice = flaps(54, 144);
  const cases: Readonly<Record<string, readonly [(second: number) => Moment, number[]]>> = {
    "twice, and then healthy for five minutes": [twice, [144, 447]],
    "once": [flaps(54), []],
    "twice between two observations": [
      (second) => ({
        readySince: String([0, 54, 144].findLast((at) => at <= second)),
        areOthersReady: true,
      }),
      [144, 444],
    ],
    "once with the change, and once later": [flaps(3, 144), []],
    "far apart": [flaps(54, 420), []],
    "with a restart of the kubelet": [
      (second) => ({ ...twice(second), instances: { kubelet: second < 144 ? "1" : "2" } }),
      [],
    ],
    "with an outage of the API": [
      (second) => second === 141 ? { failing: ["kube-apiserver-readyz"] } : twice(second),
      [],
    ],
    "after a boot": [(second) => ({ ...twice(second), hasRebooted: true }), []],
    "like most other Nodes": [(second) => ({ ...twice(second), areOthersReady: false }), []],
    "through a server restart": [
      (second) => ({ ...twice(second), isServerRestarted: second === 180 }),
      [144, 660],
    ],
  };
  for (const [name, [at, seconds]] of Object.entries(cases)) {
    const found = reports(at, [], 700).filter((_, index, all) =>
      ![all[index - 1], all[index]].some((each) => each?.summary === "the health gate fails")
    );
    deepStrictEqual(found.map(({ second }) => second), seconds, name);
  }
});

Deno.test("a machine that only awaits a health check has not failed at the gate's timeout", () => {
  strictEqual(reports(() => ({ isTimedOut: true, awaited: "a rebuild" })).length, 0);
  strictEqual(reports(() => ({ isTimedOut: true })).length, 1);
});

Deno.test("after the gate, a fault counts unless it is short or an outage explains it", () => {
  const app: Finding = { check: "pods", item: "shop", message: "shop is down" };
  const noApi: Finding = { check: "node", message: "", isInconclusive: true };
  const cases: Readonly<Record<string, readonly [(second: number) => Moment, number[]]>> = {
    "lasting": [() => ({ outcomes: [app] }), [30]],
    "short": [(second) => second < 25 ? { outcomes: [app] } : {}, []],
    "inconclusive": [() => ({ outcomes: [{ ...app, isInconclusive: true }] }), []],
    "another machine is drained": [() => ({ outcomes: [app], isDisturbed: true }), []],
    "a DaemonSet during that drain": [() => ({ outcomes: [FAULT], isDisturbed: true }), [30]],
    "after an outage of the API": [
      (second) => second < 200 ? { outcomes: [second < 60 ? noApi : app] } : {},
      [],
    ],
    "a stopped API server": [
      () => ({ failing: ["kube-apiserver", "kube-apiserver-readyz"], outcomes: [noApi] }),
      [180],
    ],
    "a workload, and then the kubelet": [
      (second) => ({ outcomes: [app], failing: second < 60 ? [] : ["kubelet"] }),
      [30, 105],
    ],
  };
  for (const [name, [at, seconds]] of Object.entries(cases)) {
    const found = reports((second) => ({ ...at(second), isAfterGate: true }));
    deepStrictEqual(found.map(({ second }) => second), seconds, name);
  }
});
