// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { managerNameOf } from "../../../resources/git_sources/managed.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { CLUSTER, MACHINE, WORKER } from "../../api/testing_rules.ts";
import { put, remove } from "../../changes/testing.ts";
import { refusalOf, startOperations } from "./testing_run.ts";

const SPEC = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };

function upgrade(value: { talos?: string; kubernetes?: string; abort?: boolean; retry?: boolean }) {
  return { operation: { case: "upgrade", value: { cluster: "a", ...value } } } as const;
}

async function start(annotations = {}) {
  const site = await startOperations();
  strictEqual(await site.apply(put(Cluster, "a", { spec: SPEC, annotations })), "");
  const versions = () => {
    const { talosVersion, kubernetesVersion } = peekResource(site.state, Cluster, "a")?.spec ?? {};
    return `${talosVersion} ${kubernetesVersion}`;
  };
  return { ...site, versions };
}

Deno.test("an upgrade to a minor version takes its newest stable release, and is recorded", async () => {
  await using site = await start();
  const request = upgrade({ talos: " v1.13", kubernetes: "1.35" });
  const { plan } = await site.run({ ...request, dryRun: true });
  strictEqual(site.versions(), "1.12.9 1.34.1");
  strictEqual(refusalOf(await site.run({ ...request, fingerprint: plan?.fingerprint ?? "" })), "");
  strictEqual(site.versions(), "1.13.10 1.35.10");
  strictEqual(site.book.list()[0]?.actor, "admin@example.org");
  await rejects(site.run(upgrade({ talos: "1.1" })), /offers 1.13.10, 1.13.2, 1.12.9/);
  await rejects(site.run(upgrade({ kubernetes: "1.36" })), /Kubernetes 1.36: the server offers/);
});

Deno.test("an upgrade is written only as it was reviewed", async () => {
  await using site = await start();
  const { plan } = await site.run({ ...upgrade({ retry: true }), dryRun: true });
  const fingerprint = plan?.fingerprint ?? "";
  match(refusalOf(await site.run({ ...upgrade({ talos: "1.13" }), fingerprint })), /has changed/);
  deepStrictEqual((await site.run({ ...upgrade({ retry: true }), fingerprint })).written, [0]);
  deepStrictEqual((await site.run(upgrade({ retry: true }))).written, [0], "a new attempt");
});

Deno.test("no client upgrades a cluster that an active git source manages", async () => {
  await using site = await start({ [ANNOTATION_MANAGED_BY_GITOPS]: managerNameOf("fleet") });
  await putResource(site.state, GitSource, { id: "fleet", spec: {} });
  await rejects(site.run(upgrade({ talos: "1.13" })), /git source "fleet" manages it/);
  strictEqual(refusalOf(await site.run(upgrade({ retry: true }))), "");
  await putResource(site.state, GitSource, { id: "fleet", spec: { suspended: true } });
  const { plan } = await site.run(upgrade({ talos: "1.13" }));
  match(plan?.preview?.actions.at(-1)?.text ?? "", /stays until the source is resumed/);
  strictEqual(site.versions(), "1.13.10 1.34.1");
});

Deno.test("failed pre-checks refuse a Kubernetes upgrade, and an abort restores the versions", async () => {
  await using site = await start();
  await putResource(site.state, MachineUpgrade, {
    id: MACHINE,
    spec: {},
    labels: { [CLUSTER]: "a" },
  });
  await putResource(site.state, TalosUpgradeStatus, {
    id: "a",
    spec: { lastUpgradeVersion: "1.12.9" },
  });
  site.preCheckProblems.push("a removed API is in use");
  await rejects(site.run(upgrade({ kubernetes: "1.35" })), /1.35.10: a removed API is in use/);
  await rejects(site.run(upgrade({ abort: true })), /no version upgrade in progress/);
  strictEqual(refusalOf(await site.run(upgrade({ talos: "1.13.2" }))), "");
  strictEqual(refusalOf(await site.run(upgrade({ abort: true }))), "");
  strictEqual(site.versions(), "1.12.9 1.34.1");
});

Deno.test("an operation has only the permissions of its caller", async () => {
  await using site = await start();
  const scale = { case: "scale", value: { cluster: "a", set: "x", createSet: true } } as const;
  const revert = { case: "revert", value: { change: site.book.list()[0]?.number ?? 0n } } as const;
  for (const request of [upgrade({ talos: "1.13" }), { operation: scale }, { operation: revert }]) {
    match(refusalOf(await site.run(request, "reader")), /Operator/);
    await rejects(site.run(request, "other"), /role|not exist/);
  }
  strictEqual(site.book.list().length, 1);
});

Deno.test("concurrent steps of the autoscaler keep the maximum", async () => {
  await using site = await start();
  const pool = put(MachineSet, "a-pool", {
    spec: { machineAllocation: { name: "any", machineCount: 4 } },
    labels: WORKER,
    annotations: { [`${AUTOSCALER_PREFIX}min`]: "1", [`${AUTOSCALER_PREFIX}max`]: "6" },
  });
  strictEqual(
    await site.apply(put(MachineClass, "any", { spec: { matchLabels: ["a"] } }), pool),
    "",
  );
  const grow = () =>
    site.run({ operation: { case: "scale", value: { cluster: "a", autoscaleBy: 1 } } });
  const results = await Promise.allSettled([grow(), grow(), grow()]);
  deepStrictEqual(results.map(({ status }) => status), ["fulfilled", "fulfilled", "rejected"]);
  strictEqual(
    peekResource(site.state, MachineSet, "a-pool")?.spec.machineAllocation?.machineCount,
    6,
  );
});

Deno.test("a revert restores, deletes or recreates a resource, and says what else it undoes", async () => {
  await using site = await start();
  const patch = (value: string) =>
    put(ConfigPatch, "p", {
      spec: { data: `machine: {env: {A: ${value}}}` },
      labels: { [CLUSTER]: "a" },
    });
  for (const change of [patch("one"), patch("two"), patch("three")]) await site.apply(change);
  const [, second, first] = site.book.list();
  const revert = async (change = site.book.list()[0]) => {
    const value = { change: change?.number ?? 0n };
    const { plan } = await site.run({ operation: { case: "revert", value } });
    const data = peekResource(site.state, ConfigPatch, "p")?.spec.data;
    return `${data} ${plan?.resources[0]?.outcome} ${
      plan?.preview?.actions.map(({ text }) => text)
    }`;
  };
  match(await revert(second), /one}} updated .*changed again later/);
  match(await revert(second), /one}} unchanged $/);
  await site.apply(remove(ConfigPatch, "p"));
  match(await revert(), /one}} created .*created again/);
  match(await revert(first), /^undefined deleted/);
});
