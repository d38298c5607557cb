// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { answerRequest, type RequestFacts } from "./recovery_answer.ts";
import type { ReachableMachine, SurveyedMachine } from "./survey.ts";

/** Machines a, b, c…: a state, or the raft index of a member, negative where it has a quorum. */
type Planes = readonly (SurveyedMachine["state"] | number)[];

function ask(
  planes: Planes,
  request: SpecInit<typeof EtcdRecovery>,
  more: Partial<RequestFacts> = {},
  members: bigint[] = [],
  reported: Pick<ReachableMachine, "talosVersion" | "hasMembershipStatus" | "config"> = {},
) {
  const seen = planes.map((state, at): SurveyedMachine => {
    const id = "abcde".charAt(at);
    const listed = {
      ...reported,
      id,
      sinceMs: 0,
      isLeaving: false,
      knownMember: 0n,
      target: { machineId: id, address: "", boot: "" },
    };
    if (state === "away") return { ...listed, state, why: "off" };
    if (typeof state === "string") return { ...listed, state };
    const member = { id: 1n, isLearner: false, mayBeCorrupt: false, version: "", members };
    return {
      ...listed,
      state: "data",
      member: { ...member, leader: BigInt(state < 0), raftIndex: BigInt(Math.abs(state)) },
    };
  });
  const { spec } = fakeResource(EtcdRecovery, "one", request);
  return answerRequest(fakeResource(Cluster, "one", {}), spec, {
    seen,
    isBootstrapped: true,
    stale: [],
    ...more,
  });
}

Deno.test("answerRequest() picks the member with the newest data, and never a stale one", () => {
  const answers = [
    ask([5, 9, "empty"], {}),
    ask([5, 9, "empty"], {}, { stale: ["b"] }),
    ask([5, "data", "away"], { source: "b", without: ["c"] }),
    ask([-5], { snapshot: "s", noCopy: true }),
  ];
  deepStrictEqual(answers.map(({ source, answer }) => [source, ...answer.problems]), [
    ["b"],
    ["a"],
    ["b"],
    [""],
  ]);
});

Deno.test("answerRequest() says that the pods of the control planes stop", () => {
  match(ask([-5], { snapshot: "s" }).answer.steps.join("\n"), /reboot: a; .*without a drain.*DNS/);
});

Deno.test("answerRequest() counts only the members of etcd, so a restore can follow a recovery", () => {
  const problemsWith = (members: bigint[]) =>
    ask([-5, "away", "away"], { snapshot: "s", without: ["b", "c"] }, {}, members).answer.problems;
  deepStrictEqual(problemsWith([1n]), []);
  match(problemsWith([1n, 2n, 3n]).join(), /etcd still runs on b, c/);
});

Deno.test("answerRequest() refuses requests that could lose data", () => {
  const cases = [
    [ask([-5, -5, "empty"], {}), /has its quorum/],
    [ask([5, "away", "away"], { without: ["b"] }), /--without c$/],
    [ask([5, "data", "empty"], {}), /choose one with --from/],
    [ask([5, "data", "empty"], { namesButtons: true }), /choose one with "Source member"/],
    [ask([5, "away"], { namesButtons: true }), /off and select "continue without it"/],
    [ask([5, "starting", "empty"], {}), /still starting: b/],
    [ask(["empty"], {}), /restore a backup/],
    [ask([5], { source: "x" }), /not a control plane of this cluster: x/],
    [ask([-5, "away", "away"], { snapshot: "s", without: ["b", "c"] }), /etcd still runs on b, c/],
    [ask([-5], { snapshot: "s" }, { storeError: "damaged" }), /damaged/],
  ] as const;
  for (const [{ answer }, why] of cases) {
    match(answer.problems.join("; "), why);
    deepStrictEqual(answer.steps, []);
  }
});

Deno.test("answerRequest() names the pinned volumes of the control planes that it wipes", () => {
  const volumes = new Map([..."abc"].map((id) => [id, `pv-${id}`]));
  const { steps } = ask([5, "empty", "away"], { without: ["c"] }, { volumes }).answer;
  deepStrictEqual(steps.filter((step) => step.startsWith("pv-")), ["pv-a", "pv-c"]);
});

Deno.test("answerRequest() wipes nothing unless the steps after the wipe are known to work", () => {
  const problemsOf = (planes: Planes, talosVersion: string, hasMembershipStatus: boolean) =>
    ask(planes, { snapshot: "backup" }, {}, [], { talosVersion, hasMembershipStatus })
      .answer.problems.join();
  match(problemsOf([-5], "v1.99.0", true), /a runs Talos v1\.99\.0.*talosctl bootstrap/);
  match(problemsOf(["empty", 5], "v1.99.0", true), /talosctl bootstrap/);
  match(problemsOf([-5], "v1.15.0", false), /a reports no EtcdMembershipStatus.*talosctl/);
  const accepted = [
    problemsOf(["empty", "empty"], "v1.99.0", true),
    problemsOf([-5], "v1.15.9", true),
    problemsOf([-5], "v1.14.0", false),
  ];
  deepStrictEqual(accepted, ["", "", ""]);
});

Deno.test("answerRequest() wipes no control plane that would start an empty etcd by itself", () => {
  const problemsOf = (config: string): string =>
    ask([-5], { snapshot: "backup" }, {}, [], { config }).answer.problems.join();
  const inSection = (flag: string): string =>
    `version: v1alpha1\ncluster: {etcd: {extraArgs: {${flag}: x}}}`;
  const inDocument =
    "apiVersion: v1alpha1\nkind: EtcdMemberConfig\nextraArgs: {initial-cluster: x}";
  match(problemsOf(inSection("initial-cluster")), /a has the etcd flag initial-cluster/);
  match(problemsOf(inDocument), /a has the etcd flag initial-cluster/);
  deepStrictEqual(problemsOf(inSection("initial-cluster-token")), "");
});

Deno.test("answerRequest() starts nothing for a request that the running restore fulfills", () => {
  const follows = (
    run: SpecInit<typeof EtcdRecoveryStatus>,
    request: SpecInit<typeof EtcdRecovery>,
  ) =>
    ask([5, "away", "away"], request, { run: fakeResource(EtcdRecoveryStatus, "one", run).spec })
      .answer.isRunning;
  const restore = { phase: Phase.WIPING, snapshot: "s", saved: "c", source: "a", without: ["b"] };
  const recovery = { ...restore, snapshot: "c" };
  const repeated = [
    follows(restore, { snapshot: "s", without: ["a", "b"] }),
    follows(restore, { snapshot: "s", noCopy: true }),
    follows(recovery, { source: "a" }),
  ];
  deepStrictEqual(repeated, [true, true, true]);
  const others = [
    follows(restore, { snapshot: "other" }),
    follows(restore, { snapshot: "s", restart: true }),
    follows(restore, { snapshot: "s", without: ["b", "c"] }),
    follows({ ...restore, phase: Phase.SAVING }, { snapshot: "s", noCopy: true }),
    follows({ ...restore, phase: Phase.DONE }, { snapshot: "s" }),
    follows(restore, {}),
    follows(recovery, { source: "b" }),
  ];
  deepStrictEqual(others.filter(Boolean), []);
});

Deno.test("answerRequest() repeats a finished restore only on request, or if etcd is down", () => {
  const run = fakeResource(EtcdRecoveryStatus, "one", { phase: Phase.DONE, snapshot: "s" }).spec;
  const problemsOf = (planes: Planes, request: SpecInit<typeof EtcdRecovery>): string =>
    ask(planes, request, { run }).answer.problems.join();
  match(problemsOf([-5], { snapshot: "s" }), /has finished.*--restart/);
  const accepted = [
    problemsOf([-5], { snapshot: "s", restart: true }),
    problemsOf([-5], { snapshot: "other" }),
    problemsOf([5], { snapshot: "s" }),
  ];
  deepStrictEqual(accepted, ["", "", ""]);
});
