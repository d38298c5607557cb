// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { NodeEvidence } from "../../../adapters/kubernetes/node_evidence.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import type { MachineComponents, StaticPod } from "../../../talos/components.ts";
import {
  evaluate,
  type Evidence,
  mayServeApi,
  regressions,
  servesApi,
} from "../../safety/evidence/checks.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";
import { advance, type Progress } from "./stabilization.ts";

const VERSIONS = { "talos.dev/config-version": "2" };
const POD: StaticPod = {
  name: "kube-apiserver",
  image: "api:v1",
  versions: VERSIONS,
  isRendered: true,
  status: { isReady: true, reason: "" },
};
const MIRROR = { image: "api:v1", annotations: VERSIONS, isReady: true, instance: "1" };
const SPEC = { createdMs: 100, updatedMs: 200, unrendered: [] };

interface Changes extends Partial<Pick<Evidence, "etcd" | "readyz" | "live">> {
  readonly components?: Partial<MachineComponents>;
  readonly node?: Partial<NodeEvidence> | string;
}

/** A healthy control plane, apart from the changes. Talos reports it ready in every case. */
function evidence({ components, node = {}, ...others }: Changes, atMs = 0): Evidence {
  // The machine's clock is decades away from the server's.
  const renewTime = new Date(2e12 + atMs - atMs % 10_000).toISOString();
  return {
    isControlPlane: true,
    live: create(MachineStatusSpecSchema, {
      stage: Stage.MACHINE_STAGE_RUNNING,
      status: { ready: true },
    }),
    components: {
      nodename: "n1",
      registersNode: true,
      kubelet: { startedMs: 300, isHealthy: true },
      kubeletSpec: SPEC,
      staticPods: [POD],
      ...components,
    },
    etcd: { memberId: 1n, leader: 1n, isLearner: false, errors: [] },
    node: typeof node === "string"
      ? node
      : { ready: "True", reason: "", renewTime, pods: { [POD.name]: MIRROR }, ...node },
    readyz: { isReady: true, reason: "" },
    ...others,
  };
}

/** The second in which the machine passes, or the last reason if it does not within ten minutes. */
function outcome(
  at: (second: number) => Changes,
  tolerated: string[] = [],
  impact: Impact = "any",
): number | string {
  let state = { progress: {} as Progress, verdict: { isPassed: false, reason: "" } };
  for (let second = 0; second < 600; second++) {
    const observation = evaluate(evidence(at(second), second * 1000));
    const criteria = { tolerated, stabilizationMs: 25_000, impact };
    state = advance(state.progress, observation, criteria, second * 1000);
    if (state.verdict.isPassed) return second;
  }
  return state.verdict.reason;
}

function pod(changes: Partial<StaticPod>): Changes {
  return { components: { staticPods: [{ ...POD, ...changes }] } };
}

function mirror(changes: Partial<typeof MIRROR>): Changes {
  return { node: { pods: { [POD.name]: { ...MIRROR, ...changes } } } };
}

const NO_KUBELET: Changes = { components: { kubelet: undefined } };

Deno.test("a healthy machine passes after the stabilization period", () => {
  strictEqual(outcome(() => ({})), 25);
});

Deno.test("only a change without any impact needs no renewal of the Lease", () => {
  const frozen = (): Changes => ({ node: { renewTime: "frozen" } });
  strictEqual(outcome(frozen, [], "none"), 25);
  for (const impact of ["talosApi", "kubelet", "any"] as const) {
    match(String(outcome(frozen, [], impact)), /has not renewed its node lease/);
  }
});

Deno.test("after a kubelet's restart, the period runs until Talos polls a ready static pod", () => {
  const polledAt = (pollS: number, others: Changes = {}) => (second: number): Changes =>
    second < pollS ? { ...pod({ status: undefined }), ...others } : {};
  strictEqual(outcome(polledAt(9), [], "kubelet"), 25);
  strictEqual(outcome(polledAt(40), [], "kubelet"), 40);
  strictEqual(outcome(polledAt(9, mirror({ isReady: false })), [], "kubelet"), 34);
  strictEqual(outcome(polledAt(9), [], "any"), 34);
  match(String(outcome(polledAt(Infinity), [], "kubelet")), /has no status from the kubelet/);
});

Deno.test("no amount of time replaces missing evidence", () => {
  const cases: readonly (readonly [Changes, RegExp])[] = [
    [NO_KUBELET, /^kubelet is not running/],
    [{ components: { kubelet: { startedMs: 150, isHealthy: true } } }, /kubelet has not restarted/],
    [{ components: { kubelet: { startedMs: 300, isHealthy: false } } }, /kubelet is not healthy/],
    [{ components: { kubeletSpec: { ...SPEC, unrendered: ["maxPod"] } } }, /render.* maxPod/],
    [{ components: { staticPods: [] } }, /kube-apiserver has no static pod/],
    [pod({ status: undefined }), /kube-apiserver has no status from the kubelet/],
    [pod({ isRendered: false }), /no static pod for its new configuration/],
    [pod({ status: { isReady: false, reason: "CrashLoopBackOff" } }), /CrashLoopBackOff/],
    [{ components: { podFiles: { wanted: "1211", rendered: "1111" } } }, /cannot render the audit/],
    [{
      components: {
        podFiles: { wanted: "1211", rendered: "1211" },
        staticPods: [{
          ...POD,
          versions: { ...VERSIONS, "talos.dev/config-file-version": "1111" },
        }],
      },
    }, /no static pod for its new configuration/],
    [mirror({ annotations: { "talos.dev/config-version": "1" } }), /apiserver has not restarted/],
    [mirror({ image: "api:v0" }), /apiserver has not restarted/],
    [{ readyz: { isReady: false, reason: "refused" } }, /fails \/readyz: refused/],
    [{ etcd: "not running" }, /etcd is not healthy/],
    [
      { components: { etcdProcess: { startedMs: 1, missingSettings: ["--data-dir"] } } },
      /etcd has not restarted with --data-dir/,
    ],
    [{ node: { renewTime: "frozen" } }, /has not renewed its node lease/],
    [{ node: { ready: "False", reason: "PLEG" } }, /node "n1" is not ready: PLEG/],
    [{ node: "no answer" }, /cannot be verified/],
    [{ live: undefined }, /Talos API is unreachable/],
  ];
  for (const [changes, reason] of cases) match(String(outcome(() => changes)), reason);
});

Deno.test("a restart between two healthy observations starts the period again", () => {
  const kubelet = (startedMs: number) => ({
    components: { kubelet: { startedMs, isHealthy: true } },
  });
  strictEqual(outcome((second) => kubelet(second < 20 ? 300 : 400)), 45);
  const etcd = (second: number) => ({
    components: { etcdProcess: { startedMs: second < 20 ? 300 : 400, missingSettings: [] } },
  });
  strictEqual(outcome(etcd), 45);
  const crashLoop = (second: number) => mirror({ instance: String(Math.floor(second / 20)) });
  match(String(outcome(crashLoop)), /stabilization period/);
});

Deno.test("the renewal with which a kubelet starts does not let its node pass", () => {
  const renewing = (intervalS: number) => (second: number): Changes => {
    const renewedS = second < 2 ? -5 : second - (second - 2) % intervalS;
    return {
      components: { kubelet: { startedMs: 2e12, isHealthy: true } },
      node: { renewTime: new Date(2e12 + 1000 * renewedS).toISOString() },
    };
  };
  deepStrictEqual([outcome(renewing(10)), outcome(renewing(150))], [25, 152]);
});

Deno.test("a machine whose clock was set back during its boot passes", () => {
  strictEqual(outcome(() => ({ components: { kubelet: { startedMs: 5, isHealthy: true } } })), 25);
});

Deno.test("a cluster without a CNI passes promptly, but not with a broken kubelet", () => {
  const noCni = { node: { ready: "False", reason: "no CNI" } };
  const baseline = evaluate(evidence(noCni)).findings.map(({ check }) => check);
  deepStrictEqual(baseline, ["node"]);
  strictEqual(outcome(() => noCni, baseline), 25);
  match(String(outcome(() => ({ ...noCni, ...NO_KUBELET }), baseline)), /kubelet is not running/);
});

Deno.test("a machine that was unhealthy before must only be no worse, and gets time to recover", () => {
  const apiDown = { node: "no answer", readyz: { isReady: false, reason: "refused" } };
  const baseline = evaluate(evidence(apiDown)).findings.map(({ check }) => check);
  strictEqual(outcome(() => apiDown, baseline), 60);
  strictEqual(outcome((second) => second < 10 ? apiDown : {}, baseline), 35);
  match(String(outcome(() => ({ ...apiDown, ...NO_KUBELET }), baseline)), /kubelet is not running/);
});

Deno.test("a patch that repairs etcd is not held for pods that had never run", () => {
  const before = evaluate(evidence({ etcd: "not running", components: { staticPods: [] } }));
  const staticPods = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
    .map((name) => ({ ...POD, name, status: undefined }));
  const baseline = before.findings.map(({ check }) => check);
  strictEqual(outcome(() => ({ components: { staticPods } }), baseline), 60);
});

Deno.test("a failed call is inconclusive, unless Talos reports the component as down", () => {
  const readyz = { isReady: false, reason: "timeout", isUnanswered: true };
  const cases: readonly (readonly [Changes, boolean])[] = [
    [{ live: undefined }, true],
    [{ node: "timeout", etcd: "timeout", readyz }, true],
    [{ etcd: "not running", components: { isEtcdHealthy: false } }, false],
    [{ readyz, ...pod({ status: { isReady: false, reason: "CrashLoopBackOff" } }) }, false],
    [{ readyz: { isReady: false, reason: "failed readiness checks: etcd" } }, false],
  ];
  for (const [changes, expected] of cases) {
    const marks = evaluate(evidence(changes)).findings.map((each) => each.isInconclusive === true);
    deepStrictEqual([...new Set(marks)], [expected]);
  }
});

const talosIn = (stage: Stage): Changes => ({ live: create(MachineStatusSpecSchema, { stage }) });
const member = (changes: object): Changes => ({
  etcd: { memberId: 1n, leader: 1n, isLearner: false, errors: [], ...changes },
});

Deno.test("each fault fails its own checks, and no others", () => {
  const cases: readonly (readonly [Changes, string, RegExp])[] = [
    [talosIn(Stage.MACHINE_STAGE_MAINTENANCE), "talos-api", /not running its configuration/],
    [talosIn(Stage.MACHINE_STAGE_BOOTING), "talos", /is booting/],
    [talosIn(Stage.MACHINE_STAGE_RUNNING), "talos", /is not ready/],
    [{ components: { kubeletSpec: undefined } }, "kubelet", /has no configuration/],
    [NO_KUBELET, "kubelet node-lease", /no heartbeats/],
    [{ node: { ready: "" } }, "node node-lease", /is not registered/],
    [{ node: { ready: "Unknown" } }, "node node-lease", /no heartbeats/],
    [{ node: { renewTime: "" } }, "node-lease", /no heartbeats/],
    [{ node: "timeout" }, "kube-apiserver? node? node-lease?", /unknown: timeout/],
    [pod({ status: { isReady: false, reason: "" } }), "kube-apiserver", /is not ready$/],
    [mirror({ isReady: false }), "kube-apiserver", /is not ready$/],
    [member({ leader: 0n }), "etcd", /no leader/],
    [member({ isLearner: true }), "etcd", /learner/],
    [member({ errors: ["NOSPACE"] }), "etcd", /NOSPACE/],
    [{ etcd: undefined }, "", /^$/],
  ];
  for (const [changes, checks, message] of cases) {
    const { findings } = evaluate(evidence(changes));
    strictEqual(
      findings.map(({ check, isInconclusive }) => isInconclusive ? `${check}?` : check).join(" "),
      checks,
    );
    match(findings.at(-1)?.message ?? "", message);
  }
});

Deno.test("a failed call leaves open whether a reachable control plane serves the API", () => {
  const readyz = { isReady: false, reason: "timeout" };
  const failedCall = { ...evidence({}), components: "timeout" };
  const cases = [
    [evidence({}), true, true],
    [failedCall, false, true],
    [evidence({ readyz: { ...readyz, isUnanswered: true } }), false, true],
    [evidence({ readyz, etcd: "timeout" }), false, false],
    [evidence({ live: undefined }), false, false],
  ] as const;
  for (const [each, ...expected] of cases) {
    const { findings } = evaluate(each);
    deepStrictEqual([servesApi(findings), mayServeApi(findings)], expected);
  }
  match(
    regressions(evaluate(failedCall).findings, ["talos-api"])[0]?.message ?? "",
    /failed: timeout/,
  );
});

Deno.test("a node lease that was stale before the change need not be renewed", () => {
  strictEqual(outcome(() => ({ node: { renewTime: "" } }), ["node-lease"]), 60);
});
