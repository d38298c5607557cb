// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { KubernetesRolloutSpecSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { ImagePullStatusSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { desiredVersion, machinesOfStep } from "../../../resources/kubernetes/upgrade.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { COMPONENTS } from "../../../talos/config/kubernetes_components.ts";
import type { Member } from "./members.ts";
import { advanceRollout, type RolloutFacts } from "./rollout_plan.ts";

const PLANE: Member = {
  id: "a",
  name: "a",
  isControlPlane: true,
  absence: undefined,
  hasConfig: true,
  isSettling: false,
  configError: "",
  changedMs: 0,
  queueReason: undefined,
  disabled: [],
  externalVersions: [],
  findings: [],
  running: Object.fromEntries(
    COMPONENTS.map((each) => [each, { version: "1.34.1", isReady: true }]),
  ),
};
const PREPARED = create(KubernetesRolloutSpecSchema, {
  version: "1.34.1",
  target: "1.35.0",
  preparation: { pulls: [{ machine: "a" }] },
});

function pausedExcept(...exempt: string[]): RolloutFacts["holdOf"] {
  return (machine) =>
    exempt.includes(machine) ? undefined : RolloutReason.ClusterPaused(undefined, "");
}

function advance(facts: Partial<RolloutFacts>, before = PREPARED) {
  return advanceRollout(before, {
    wanted: "1.35.0",
    members: [PLANE],
    apiError: undefined,
    holdOf: () => undefined,
    blockingOperation: undefined,
    pulled: create(ImagePullStatusSpecSchema),
    nowMs: 1,
    ...facts,
  }).rollout;
}

Deno.test("advanceRollout() starts no step while it is blocked, and reports why", () => {
  const cases: [Partial<RolloutFacts>, RegExp][] = [
    [
      { members: [{ ...PLANE, findings: [{ check: "kubelet", message: "down" }] }] },
      /a is not healthy: down/,
    ],
    [
      { members: [{ ...PLANE, findings: [{ check: "talos-api", message: "timeout" }] }] },
      /timeout/,
    ],
    [{ holdOf: pausedExcept() }, /paused/],
    [{ blockingOperation: "Talos first" }, /Talos first/],
    [{ apiError: "no answer" }, /no answer/],
    [{ members: [PLANE, { ...PLANE, id: "b", name: "b", absence: "offline" }] }, /b is offline/],
  ];
  for (const [facts, words] of cases) {
    const { components, reason } = advance(facts);
    deepStrictEqual(components, {});
    match(reason, words);
  }
});

Deno.test("advanceRollout() fails a step after five minutes, and undoes it for another target", () => {
  const failed = advance({ nowMs: 400_000 }, advance({}, advance({})));
  match(failed.error, /kube-apiserver on a is not healthy.*still runs 1.34.1/);
  strictEqual(advance({ wanted: "1.35.9" }, failed).step?.to, "1.34.1");
});

Deno.test("a control plane that gets a further change during its step has five minutes for it", () => {
  const running = advance({}, advance({}));
  const members = [{ ...PLANE, isSettling: true, changedMs: 200_000 }];
  strictEqual(advance({ members, nowMs: 400_000 }, running).error, "");
  match(advance({ members, nowMs: 501_000 }, running).error, /kube-apiserver on a is not healthy/);
});

Deno.test("advanceRollout() upgrades the control planes and workers of a cluster without a CNI", () => {
  const member: Member = {
    ...PLANE,
    running: { ...PLANE.running, kubelet: { version: "1.34.1", isReady: false, lacksCni: true } },
    findings: [{ check: "node", message: "no CNI" }],
  };
  strictEqual(advance({ members: [member] }).step?.component, "kube-apiserver");
  strictEqual(
    advance({ members: [{ ...member, isControlPlane: false }] }).step?.component,
    "kubelet",
  );
});

Deno.test("advanceRollout() gives the components after the API servers one step, and checks each", () => {
  const at = (versions: Record<string, string>): Member => ({
    ...PLANE,
    running: Object.fromEntries(
      COMPONENTS.map((each) => [each, { version: versions[each] ?? "1.35.0", isReady: true }]),
    ),
  });
  const first = advance({});
  deepStrictEqual(first.step?.furtherComponents, []);
  const shared = advance({ members: [at({})] }, first);
  deepStrictEqual(
    [shared.step?.component, ...shared.step?.furtherComponents ?? []],
    COMPONENTS.slice(1),
  );
  for (const check of ["kube-controller-manager", "kube-scheduler", "kubelet"] as const) {
    const behind = advance({ members: [at({ [check]: "1.34.1" })] }, shared);
    strictEqual(behind.reason, `${check} still runs 1.34.1`);
    const members = [{ ...at({}), findings: [{ check, message: "it crashes" }] }];
    const failed = advance({ members, nowMs: 400_000 }, advance({ members }, shared));
    match(failed.error, new RegExp(`^${check} on a is not healthy.*it crashes`));
  }
  strictEqual(advance({ members: [at({})] }, shared).version, "1.35.0");
  const { components } = advance({ wanted: "1.34.1" }, shared);
  const versions = COMPONENTS.map((each) =>
    components[each]?.machines.a ?? components[each]?.version
  );
  deepStrictEqual(versions, ["1.35.0", "1.34.1", "1.34.1", "1.34.1", "1.34.1"]);
});

const [OLD, NEW] = ["1.34.1", "1.35.0"];
const kubelet = (version: string, isReady = true) => ({ kubelet: { version, isReady } });
const WORKER_STATES = {
  old: {},
  queued: { hasConfig: false },
  verifying: { running: kubelet(NEW), isSettling: true },
  passed: { running: kubelet(NEW) },
  failing: { running: kubelet(NEW, false) },
  locked: { absence: "locked" },
  lost: { running: kubelet(NEW), absence: "offline", hasConfig: false },
  stopped: {
    hasConfig: false,
    isSetStopped: true,
    queueReason: RolloutReason.RolloutStopped("w0 is unhealthy"),
  },
} satisfies Record<string, Partial<Member>>;

/** The workers w0, w1 and so on. */
function workers(...states: (keyof typeof WORKER_STATES)[]): { members: Member[] } {
  const members = states.map((state, index) => (
    { ...PLANE, id: `w${index}`, name: `w${index}`, isControlPlane: false, ...WORKER_STATES[state] }
  ));
  return { members };
}

function begin(facts: Partial<RolloutFacts> & { members: Member[] }) {
  const preparation = { pulls: facts.members.map(({ id }) => ({ machine: id })) };
  return advance(
    facts,
    create(KubernetesRolloutSpecSchema, { version: OLD, target: NEW, preparation }),
  );
}

const FIRST_WORKER = begin(workers("old", "old", "old", "old"));
const OTHER_WORKERS = advance(workers("passed", "old", "old", "old"), FIRST_WORKER);

Deno.test("the workers share a step only after one has passed", () => {
  const next = (facts: Partial<RolloutFacts>) => machinesOfStep(advance(facts, FIRST_WORKER).step);
  deepStrictEqual(next(workers("verifying", "old", "old", "old")), ["w0"]);
  deepStrictEqual(next(workers("lost", "old", "old", "old")), ["w1"]);
  deepStrictEqual(next(workers("passed", "old", "locked", "old")), ["w1", "w3"]);
  strictEqual(desiredVersion(OTHER_WORKERS, "kubelet", "w3"), NEW);
});

Deno.test("a shared step ends with its last present worker, and a new worker follows it", () => {
  const after = (facts: Partial<RolloutFacts>) => advance(facts, OTHER_WORKERS);
  strictEqual(
    after(workers("passed", "passed", "verifying", "queued")).reason,
    "waiting for w2, w3",
  );
  strictEqual(after(workers("passed", "passed", "lost", "passed")).version, NEW);
  strictEqual(after(workers("passed", "passed", "passed", "passed", "old")).activity, "pre-checks");
  match(
    after(workers("failing", "passed", "stopped", "stopped")).error,
    /has stopped: w0 is unhealthy; fix it, or set the version back to 1.34.1/,
  );
});

Deno.test("each worker of a shared step has five minutes of its own", () => {
  const facts = workers("passed", "passed", "verifying", "queued");
  const members = facts.members.map((member) => ({ ...member, changedMs: 600_000 }));
  const running = advance(facts, OTHER_WORKERS);
  strictEqual(advance({ members, nowMs: 700_000 }, running).error, "");
  match(advance({ members, nowMs: 901_000 }, running).error, /^kubelet on w2 is not healthy/);
});

Deno.test("the status of 200 workers changes only a few times", () => {
  const withPassed = (count: number) =>
    workers(...Array.from({ length: 200 }, (_, at) => at < count ? "passed" as const : "queued"));
  const shared = advance(withPassed(1), begin(withPassed(0)));
  const texts = Array.from({ length: 199 }, (_, at) => advance(withPassed(at + 1), shared).reason);
  strictEqual(new Set(texts).size, 23);
});

Deno.test("a hold or an unreadable API interrupts a shared step until it ends", () => {
  const facts = workers("passed", "passed", "queued", "queued");
  const held = advance({ ...facts, holdOf: pausedExcept() }, OTHER_WORKERS);
  strictEqual(held.step?.holdCode, "ClusterPaused");
  match(advance({ ...facts, apiError: "no answer" }, held).step?.hold ?? "", /no answer/);
  strictEqual(advance({ ...facts, holdOf: pausedExcept("w3") }, held).step?.hold, "");
  strictEqual(advance({ ...facts, wanted: OLD }, held).step?.hold, "");
});

Deno.test("a rollback undoes the unfinished workers first, and waits for one that may be ahead", () => {
  const back = (facts: Partial<RolloutFacts>, before: typeof PREPARED) =>
    advance({ ...facts, wanted: OLD }, before);
  const undo = back(workers("passed", "passed", "failing", "queued"), OTHER_WORKERS);
  const versions = ["w1", "w2", "w3"].map((id) => desiredVersion(undo, "kubelet", id));
  deepStrictEqual(versions, [NEW, OLD, OLD]);
  strictEqual(back(workers("passed", "passed", "stopped", "old"), undo).error, "");
  match(back(workers("passed", "passed", "lost", "old"), undo).reason, /w2 is offline/);
  const rest = back(workers("passed", "passed", "old", "locked"), undo);
  deepStrictEqual(machinesOfStep(rest.step), ["w1", "w0"]);
});

Deno.test("a machine that a pause exempts goes first, unless the order forbids it", () => {
  const { members: two } = workers("old", "old");
  strictEqual(begin({ members: two, holdOf: pausedExcept("w1") }).step?.machine, "w1");
  const members = [PLANE, { ...PLANE, id: "b", name: "b" }, ...two];
  strictEqual(begin({ members, holdOf: pausedExcept("b") }).step?.machine, "b");
  const { step, reason } = begin({ members, holdOf: pausedExcept("w1") });
  strictEqual(step, undefined);
  match(reason, /paused.*; w1 is exempt, but kube-apiserver on a must change first/);
});

Deno.test("an upgrade keeps the versions that another tool has set, up to its target", () => {
  const kubeletAfter = (external: string) => {
    const externalVersions = COMPONENTS.map((each) => [each, external] as const);
    return desiredVersion(advance({ members: [{ ...PLANE, externalVersions }] }), "kubelet", "a");
  };
  deepStrictEqual(["1.34.5", NEW, "1.35.1"].map(kubeletAfter), ["1.34.5", NEW, OLD]);
});
