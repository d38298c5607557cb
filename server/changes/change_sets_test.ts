// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { getAccount } from "../../access/accounts/users.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { draftOf, newMetadata, peekResource, putResource } from "../../lib/cosi/typed.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { AUTOSCALER_PREFIX } from "../../resources/provider/autoscaling.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { StagedUpgradeConfig } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { Code } from "../../lib/rpc/grpc/status.ts";
import { CLUSTER, CONTROL_PLANE, CP_NODE, MACHINE, SET, WORKER } from "../api/testing_rules.ts";
import { eventOfChange } from "./events/change_text.ts";
import { put, remove } from "./testing.ts";
import { cluster, FIRST, node, outcomesOf, patch, set, start, VERSIONS } from "./testing_site.ts";

Deno.test("a change set is audited and recorded, and repeating it writes nothing", async () => {
  await using site = await start();
  strictEqual(outcomesOf(await site.apply(FIRST)), "created,created,created,created");
  const next = [set("a-one"), patch("p", "machine: {env: {A: c}}"), patch("q"), patch("r")];
  deepStrictEqual((await site.apply(next)).written, [1, 2, 3]);
  strictEqual(site.commits.at(-1), 3, "consecutive patches share a commit");
  const last = [remove(ConfigPatch, "q"), ...next.slice(0, 2)];
  strictEqual(outcomesOf(await site.apply(last)), "deleted,unchanged,unchanged");
  const count = site.commits.length;
  strictEqual(outcomesOf(await site.apply(last)), "unchanged,unchanged,unchanged");
  strictEqual(site.commits.length, count);
  deepStrictEqual(
    site.book.list().slice(0, 4).map(({ actor, verb, id }) => `${actor} ${verb} ${id}`),
    ["deleted q", "created r", "created q", "updated p"].map((text) => `ci@example.org ${text}`),
  );
  deepStrictEqual(
    site.events.slice(-3).map((event) => [event.type, event.userAgent, event.principal?.identity]),
    ["create", "teardown", "destroy"].map((type) => [type, "a test", "ci@example.org"]),
  );
});

Deno.test("deletion protection refuses every way to lose the control plane", async () => {
  await using site = await start("Admin");
  const [planes, second] = [CP_NODE[SET], MACHINE.replace("d", "e")];
  const protection = (value: string) =>
    put(Cluster, "a", {
      spec: VERSIONS,
      annotations: { [SETTINGS.deletionProtection.key]: value },
    });
  const refusalOf = async (...changes: Change[]): Promise<string> =>
    (await site.apply(changes, { force: true })).plan?.preview?.problems[0]?.text ?? "";
  strictEqual(
    await refusalOf(
      protection("true"),
      put(MachineClass, "class", { spec: { matchLabels: ["a"] } }),
      put(MachineSet, planes, { spec: {}, labels: CONTROL_PLANE }),
      ...[MACHINE, second].map((id) => put(MachineSetNode, id, { spec: {}, labels: CP_NODE })),
    ),
    "",
  );
  const empty = { machineAllocation: { name: "class", machineCount: 0 } };
  match(
    await refusalOf(put(MachineSet, planes, { spec: empty, labels: CONTROL_PLANE })),
    /at least 1 machine/,
  );
  for (
    const changes of [
      [remove(Cluster, "a")],
      [remove(MachineSet, planes)],
      [remove(MachineSetNode, second), remove(MachineSetNode, MACHINE)],
      [cluster("a")],
    ]
  ) {
    match(
      await refusalOf(...changes),
      /deletion protection.*ctl cluster set a --deletion-protection off"/,
    );
  }
  match(await refusalOf(protection("false"), remove(Cluster, "a")), /in a change of its own/);
  match(await refusalOf(protection("no")), /must be "true" or "false"/);
  strictEqual(await refusalOf(remove(MachineSetNode, second)), "");
  await putResource(site.state, Link, { id: MACHINE, spec: {} });
  match(await refusalOf(remove(Link, MACHINE)), /it is the last control plane/);

  await putResource(site.state, RiskPolicy, {
    id: RISK_POLICY_ID,
    spec: { deletionProtection: true },
  });
  strictEqual(await refusalOf(cluster("a")), "");
  match(await refusalOf(remove(Cluster, "a")), /deletion protection/);
  strictEqual(await refusalOf(protection("false")), "");
  strictEqual(await refusalOf(remove(Cluster, "a")), "");
  strictEqual(peekResource(site.state, Cluster, "a"), undefined);
});

Deno.test("a change set with an invalid or forbidden change writes nothing, even if forced", async () => {
  await using site = await start();
  const count = site.commits.length;
  const changes = [...FIRST, patch("bad", "machine: {nope: 1}"), cluster("b")];
  const { plan, written } = await site.apply(changes, { force: true });
  deepStrictEqual(plan?.preview?.problems.map(({ change, code }) => [change, code]), [
    [4, Code.InvalidArgument],
    [5, Code.PermissionDenied],
  ]);
  deepStrictEqual([written, site.commits.length], [[], count]);
});

Deno.test("a change set stops at a concurrent change, but not at a new finalizer", async () => {
  await using site = await start();
  await site.apply(FIRST);
  const changes = [set("a-two"), patch("p", "machine: {env: {A: c}}")];
  const theirs = { id: "p", labels: { [CLUSTER]: "a" }, spec: { data: "machine: {}" } };
  site.hooks.beforeWrite = (id) =>
    id === "a-two" ? putResource(site.state, ConfigPatch, theirs) : undefined;
  const { written, failure } = await site.apply(changes);
  deepStrictEqual([written, failure?.change, failure?.code], [[0], 1, Code.Aborted]);
  strictEqual(peekResource(site.state, ConfigPatch, "p")?.spec.data, "machine: {}");

  site.hooks.beforeWrite = () => {
    delete site.hooks.beforeWrite;
    return site.setFinalizers(ConfigPatch, "p", ["controller"]);
  };
  deepStrictEqual((await site.apply(changes)).written, [1]);
  deepStrictEqual(peekResource(site.state, ConfigPatch, "p")?.metadata.finalizers, ["controller"]);
  const outdated = put(ConfigPatch, "p", theirs, 1);
  match((await site.apply([outdated])).plan?.preview?.problems[0]?.text ?? "", /version 1/);
});

function permutationsOf<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item, at) =>
    permutationsOf(items.toSpliced(at, 1)).map((rest) => [item, ...rest])
  );
}

Deno.test("a machine joins after its guard and its patch, in any order and with any interruption", async () => {
  const pause = put(ClusterMaintenance, "a", { spec: { pause: {} } });
  const expected = [
    "Clusters/a",
    "MachineSets/a-one",
    "ClusterMaintenances/a",
    "ConfigPatches/p",
    `MachineSetNodes/${MACHINE}`,
  ];
  for (const [at, changes] of permutationsOf([...FIRST, pause]).entries()) {
    await using site = await start();
    site.stored.length = 0;
    const count = site.disk.freeCommits = at % expected.length;
    strictEqual((await site.apply(changes, { force: true })).written.length, count);
    deepStrictEqual(site.stored, expected.slice(0, count));
    site.disk.freeCommits = Infinity;
    await site.apply(changes, { force: true });
    deepStrictEqual(site.stored, expected);
  }
});

Deno.test("a change that depends on a later one follows it", async () => {
  await using site = await start();
  const pause = put(ClusterMaintenance, "a", { spec: { pause: { except: [MACHINE] } } });
  deepStrictEqual((await site.apply([pause, ...FIRST])).written, [0, 1, 2, 3, 4]);
  strictEqual(site.stored.at(-1), "ClusterMaintenances/a");
});

Deno.test("nothing is written after a refused change of the same commit", async () => {
  await using site = await start();
  await site.apply(FIRST);
  const theirs = { id: "p", labels: { [CLUSTER]: "a" }, spec: { data: "machine: {}" } };
  site.hooks.beforeWrite = (id) =>
    id === "q" ? putResource(site.state, ConfigPatch, theirs) : undefined;
  const reply = await site.apply([patch("o"), patch("p", "machine: {env: {A: c}}"), patch("q")]);
  deepStrictEqual([reply.written, reply.failure?.change], [[0], 1]);
  strictEqual(peekResource(site.state, ConfigPatch, "q"), undefined);
});

Deno.test("a change set with a fingerprint is written only while its plan is the same", async () => {
  await using site = await start();
  await site.apply(FIRST);
  const changes = [patch("p", "machine: {env: {A: c}}")];
  const { fingerprint } = await site.plan(changes);
  await site.apply([patch("p", "machine: {env: {A: d}}")]);
  const { written, failure } = await site.apply(changes, { fingerprint });
  deepStrictEqual([written, failure?.code], [[], Code.Aborted]);
  deepStrictEqual((await site.apply(changes, await site.plan(changes))).written, [0]);
});

Deno.test("a forced change set is written only while its reviewed plan is the same", async () => {
  await using site = await start();
  await site.apply(FIRST);
  const changes = [patch("p", "machine: {env: {A: c}}")];
  const review = async () => ({ force: true, fingerprint: (await site.plan(changes)).fingerprint });
  const outdated = await review();
  await site.apply([patch("p", "machine: {env: {A: d}}")]);
  const { written, failure } = await site.apply(changes, outdated);
  deepStrictEqual([written, failure?.code], [[], Code.Aborted]);
  deepStrictEqual((await site.apply(changes, await review())).written, [0]);
});

Deno.test("a change waits for an earlier deletion, also when the set is repeated", async () => {
  await using site = await start("Admin");
  const machineClass = put(MachineClass, "c", { spec: { matchLabels: ["a"] } });
  const classed = set("a-class", { machineAllocation: { name: "c" } });
  await site.apply([...FIRST, set("a-two"), machineClass, classed]);
  const cases = [
    [MachineSetNode, MACHINE, node("a-two")],
    [MachineSet, "a-class", remove(MachineClass, "c")],
  ] as const;
  for (const [type, id, dependent] of cases) {
    await site.setFinalizers(type, id, ["controller"]);
    const changes = [remove(type, id), dependent];
    const stop = new AbortController();
    const first = site.apply(changes, stop);
    await poll(() => strictEqual(site.state.peek(refOf(type, id))?.metadata.phase, "tearingDown"));
    strictEqual((await site.apply(changes)).failure?.code, Code.Aborted, "the sets overlap");
    stop.abort();
    deepStrictEqual((await first).written, [0]);

    const second = site.apply(changes);
    await site.setFinalizers(type, id, []);
    await site.state.destroy(refOf(type, id));
    deepStrictEqual((await second).written, [1]);
  }
  strictEqual(peekResource(site.state, MachineSetNode, MACHINE)?.metadata.labels[SET], "a-two");
  deepStrictEqual(site.state.snapshot(MachineClass), []);
});

Deno.test("a plan shows diffs without passwords, and warns about patches that select nothing", async () => {
  await using site = await start("Admin");
  await site.apply(FIRST);
  const auth =
    "machine: {registries: {config: {r.test: {auth: {username: u, password: x7}}}}, env: {TZ: UTC, DSN: x7x7}}";
  const { resources, preview } = await site.plan([
    patch("p", auth, { [SET]: "a-one" }),
    patch("typo", undefined, { [CLUSTER]: "prdo" }),
    patch("set", undefined, { [SET]: "a-none" }),
    patch("member", undefined, { "omni.sidero.dev/cluster-machine": "nobody" }),
  ]);
  match(
    resources[0]?.diff ?? "",
    /^\+ +omni.sidero.dev\/machine-set: a-one$[^]*^\+ +registries:$/m,
  );
  doesNotMatch(resources[0]?.diff ?? "", /x7/);
  doesNotMatch(resources.map(({ diff }) => diff).join(), /omni.sidero.dev\/cluster/);
  match(resources[0]?.diff ?? "", /TZ: UTC$[^]*DSN: REDACTED$/m);
  deepStrictEqual(preview?.actions.map(({ text }) => text), [
    'Config patch "typo" selects no machine: cluster "prdo" does not exist.',
    'Config patch "set" selects no machine: cluster "a" has no machine set "a-none".',
    'Config patch "member" selects no machine: cluster "a" has no machine with the UUID "nobody".',
  ]);
  strictEqual(site.state.snapshot(ConfigPatch).length, 1);
});

Deno.test("a controller writes with the current permissions of a stored account", async () => {
  await using site = await start();
  const { port, actor, state } = site;
  const draft = (id: string, talosVersion = VERSIONS.talosVersion) =>
    draftOf(Cluster, newMetadata(Cluster, id), { spec: { ...VERSIONS, talosVersion } });
  await rejects(port.write(draft("a", "1.0.0"), actor), { code: "invalidArgument" });
  await rejects(port.write(draft("b"), actor), { code: "permissionDenied" });
  await port.write(draft("a"), actor);
  await port.write(draft("b"), { ...actor, account: "server" });
  deepStrictEqual(site.book.list().map(({ actor }) => actor), ["server", "ci@example.org"]);

  const { metadata } = await state.get(refOf(Cluster, "a"));
  const labelled = (env: string) => draftOf(Cluster, metadata, { spec: VERSIONS, labels: { env } });
  await port.write(labelled("first"), actor);
  await rejects(port.write(labelled("second"), actor), { code: "conflict" });

  const account = { ...actor.account, userId: "of an earlier account with the name" };
  deepStrictEqual([port.roleOf(actor.account, "a"), port.roleOf(account)], ["Operator", undefined]);
  await rejects(port.write(draft("a"), { ...actor, account }), /no longer exists/);
});

Deno.test("a change names the one owner of the version or size that it touches", async () => {
  await using site = await start();
  const { state, owners } = site;
  const git = { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" };
  const channel = { [SETTINGS.releaseChannel.key]: "patch" };
  const upgrade = async (annotations: Record<string, string>, id = "a") => {
    await putResource(state, Cluster, { id, spec: VERSIONS, annotations });
    strictEqual(owners(put(Cluster, id, { spec: VERSIONS, annotations })), "");
    return owners(put(Cluster, id, { spec: { ...VERSIONS, talosVersion: "1.13.0" }, annotations }));
  };
  strictEqual(await upgrade({}), "");
  match(await upgrade(channel), /versions that the release channel manages/);
  await putResource(state, StagedUpgrade, {
    id: "spring",
    spec: { clusters: [{ name: "a" }] },
  });
  match(await upgrade(channel), /versions that staged upgrade spring manages/);
  match(
    await upgrade({ ...channel, ...git }),
    /git source fleet manages.*rollout pause source\/fleet/,
  );
  strictEqual(await upgrade(git, "hidden"), "");
  match(owners(node("a-one")), /a cluster that git source fleet manages/);
  match(owners(remove(Cluster, "a")), /git source fleet/);
  strictEqual(owners(patch("by-hand")), "");

  const sized = (machineCount: number) => ({ machineAllocation: { name: "c", machineCount } });
  const scale = async (annotations: Record<string, string>) => {
    await putResource(state, MachineSet, {
      id: "a-one",
      spec: sized(1),
      labels: WORKER,
      annotations,
    });
    return owners(set("a-one", sized(2)));
  };
  const limits = { [`${AUTOSCALER_PREFIX}min`]: "1", [`${AUTOSCALER_PREFIX}max`]: "3" };
  match(await scale({ ...git, ...limits }), /a size that the autoscaler manages/);
  await putResource(state, GitSource, { id: "fleet", spec: { suspended: true } });
  match(await scale(git), /a size that git source fleet manages: the change stays until/);
});

Deno.test("whoever changes a spec becomes its account, whatever the spec says", async () => {
  await using site = await start("Admin");
  const { userId } = await enrol(site.state, "ann@example.org", "Admin").then(() =>
    getAccount(site.state, "ann@example.org")
  );
  const [spec, runAs] = [{ clusters: ["a"], talosVersion: "1.12.9" }, {
    name: "ann@example.org",
    userId,
  }];
  const accountAfter = async (edit: object, outcome: string) => {
    strictEqual(
      outcomesOf(await site.apply([put(StagedUpgradeConfig, "u", { spec: { ...spec, ...edit } })])),
      outcome,
    );
    return peekResource(site.state, StagedUpgradeConfig, "u")?.spec.runAs?.name;
  };
  strictEqual(await accountAfter({ runAs }, "created"), "ci@example.org");
  await putResource(site.state, StagedUpgradeConfig, { id: "u", spec: { ...spec, runAs } });
  strictEqual(await accountAfter({}, "unchanged"), "ann@example.org");
  strictEqual(await accountAfter({ runAs, soak: "1h" }, "updated"), "ci@example.org");
  await putResource(site.state, StagedUpgradeConfig, {
    id: "u",
    spec: { ...spec, runAs: { name: "removed" } },
  });
  strictEqual(await accountAfter({}, "updated"), "ci@example.org");
});

Deno.test("an update cancels the removal of a machine, also one that is only queued", async () => {
  await using site = await start();
  await site.apply(FIRST);
  await site.setFinalizers(MachineSetNode, MACHINE, ["test"]);
  await site.apply([remove(MachineSetNode, MACHINE)], { force: true });
  const stored = () => peekResource(site.state, MachineSetNode, MACHINE)?.metadata;
  const { labels = {}, version = 0, phase } = stored() ?? {};
  strictEqual(phase, "tearingDown");
  const reply = await site.apply([put(MachineSetNode, MACHINE, { spec: {}, labels }, version)]);
  deepStrictEqual([outcomesOf(reply), stored()?.phase], ["updated", "running"]);
  deepStrictEqual(stored()?.finalizers, ["test"]);
  const texts = reply.plan?.preview?.actions.map(({ text }) => text).join() ?? "";
  match(texts, /Cancels the removal of 1 machine from a-one/);
  deepStrictEqual(site.book.list().slice(0, 2).map((each) => eventOfChange(each, () => "w").text), [
    "ci@example.org canceled the removal of w",
    "ci@example.org removed w from machine set a-one",
  ]);
});
