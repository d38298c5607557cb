// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the real controllers of git sources and staged upgrades together.

import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import {
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { TalosUpgradeStatusSpec_Phase as TalosPhase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { versionOwnerOf } from "../../../resources/cluster/field_owner.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { grant } from "../../api/testing_auth_server.ts";
import { NEW, OLD } from "../staged_upgrades/testing_fleet.ts";
import { startSourceFleet, templateOf } from "./testing_fleet.ts";

type Fleet = Awaited<ReturnType<typeof startSourceFleet>>;

const FIXED = "1.13.10";
const STAGED = { upgrades: { strategy: "staged", soak: "0s" } };
const CANARY_RUNS = "GitUpgradeInProgress; running: a upgrading, b pending, c pending";
const CANARY_FAILED = "GitUpgradeStopped; failed: a failed, b pending, c pending";

function at(talos: string, names = "abc", more = "", kubernetes?: string): Record<string, string> {
  return Object.fromEntries(
    [...names].map((id) => [`${id}.yaml`, templateOf(id, talos, more, kubernetes)]),
  );
}

function offer({ state }: Fleet, id: string) {
  const spec = { version: id, compatibleKubernetesVersions: ["1.34.1"] };
  return putResource(state, OfferedTalosVersion, { id, spec });
}

/** Lets the clusters reach their versions, one after the other. */
async function finish(fleet: Fleet, names: string): Promise<string> {
  for (const id of names) await fleet.finish(id).then(() => fleet.settle());
  return await fleet.settle();
}

async function failCanary(fleet: Fleet): Promise<void> {
  equal(await fleet.push(at(NEW)), CANARY_RUNS);
  const spec = {
    phase: TalosPhase.Failed,
    error: "no boot",
    lastUpgradeVersion: OLD,
    currentUpgradeVersion: NEW,
  };
  await putResource(fleet.state, TalosUpgradeStatus, { id: "a", spec });
  await fleet.settle();
  equal(await fleet.settle(61_000), CANARY_FAILED);
}

Deno.test("a commit raises versions in waves, across a restart and without drift", async () => {
  await using fleet = await startSourceFleet({ upgrades: { strategy: "staged", soak: "1h" } });
  const { appliedCommit } = fleet.status();
  equal(await fleet.push(at(NEW, "abc", "labels: {team: x}")), CANARY_RUNS);
  deepEqual(fleet.versions(), [NEW, OLD, OLD]);
  deepEqual(peekResource(fleet.state, Cluster, "c")?.metadata.labels.team, "x");
  match(fleet.status().message, /^staged upgrade git\.fleet\.\w{7}: 0 of 3 .*upgrading a/);
  await fleet.restart(() => fleet.finish("a"));
  equal(await fleet.settle(), "GitUpgradeInProgress; running: a upgraded, b pending, c pending");
  deepEqual([fleet.status().drift, fleet.status().appliedCommit], [[], appliedCommit]);

  // Other drift is still corrected, and leaves the versions alone.
  const b = peekResource(fleet.state, Cluster, "b");
  if (b) await replaceResource(fleet.state, Cluster, b, { spec: b.spec, labels: {} });
  await fleet.settle();
  deepEqual([fleet.status().drift, fleet.versions()], [["update Cluster b"], [NEW, OLD, OLD]]);

  await fleet.settle(3_600_000);
  deepEqual(fleet.versions(), [NEW, NEW, OLD]);
  equal(await finish(fleet, "bc"), "Synced; completed: a upgraded, b upgraded, c upgraded");
  deepEqual([fleet.status().appliedCommit, fleet.status().stagedClusters], [
    fleet.status().commit,
    [],
  ]);
});

Deno.test("a source stages its upgrades unless it opts out", async () => {
  await using fleet = await startSourceFleet();
  await fleet.configure({ upgrades: { strategy: "immediate" } });
  equal(await fleet.push(at(NEW, "a")), "Synced");
  await fleet.configure({ upgrades: { strategy: "" } });
  equal(await fleet.push(at(NEW)), "GitUpgradeInProgress; running: b upgrading, c pending");
  await fleet.configure({ upgrades: { strategy: "immediate" } });
  deepEqual(fleet.versions(), [NEW, NEW, NEW]);
  equal(await finish(fleet, "bc"), "Synced");
  await rejects(
    fleet.configure({ upgrades: { strategy: "waves" } }),
    /"staged", "staged-all" or "immediate"/,
  );
  await rejects(fleet.configure({ upgrades: { soak: "long" } }), /upgrades.soak/);
});

Deno.test("a failed canary stops the waves, also after other commits, until the revert", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await failCanary(fleet);
  match(fleet.status().message, /stopped by a: .*no boot/);
  equal(await fleet.push({ "README.md": "x" }), CANARY_FAILED);
  await fleet.restart(() => Promise.resolve());
  await fleet.push(at(OLD, "a"));
  equal(await finish(fleet, "a"), CANARY_FAILED);
  deepEqual(fleet.versions(), [OLD, OLD, OLD]);
  equal(await fleet.push(at(OLD)), "Synced");
  equal(await fleet.push(at(NEW)), CANARY_RUNS);
});

Deno.test("newer versions repair the failed canary before another cluster gets them", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await offer(fleet, FIXED);
  await failCanary(fleet);
  equal(await fleet.push(at(FIXED)), "GitUpgradeStopped; failed: a failed, b skipped, c skipped");
  deepEqual(fleet.versions(), [FIXED, OLD, OLD]);
  equal(await finish(fleet, "a"), "GitUpgradeInProgress; running: b upgrading, c pending");
  deepEqual(fleet.versions(), [FIXED, FIXED, OLD]);
});

Deno.test("a revert during the waves reaches no further cluster", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await fleet.push(at(NEW));
  await fleet.push(at(OLD));
  deepEqual(fleet.versions(), [OLD, OLD, OLD]);
  equal(await finish(fleet, "a"), "Synced");
  deepEqual(fleet.versions(), [OLD, OLD, OLD]);
});

Deno.test("a further commit takes clusters out of the waves, and waits for their end", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await offer(fleet, FIXED);
  await fleet.push(at(NEW));
  equal(
    await fleet.push(at(FIXED, "b")),
    "GitUpgradeInProgress; running: a upgrading, b skipped, c pending",
  );
  await finish(fleet, "a");
  deepEqual(fleet.versions(), [NEW, OLD, NEW]);
  await finish(fleet, "c");
  deepEqual(fleet.versions(), [NEW, FIXED, NEW]);
  match(await finish(fleet, "b"), /^Synced; /);
});

Deno.test("a suspended source and an invalid commit hold the waves", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await fleet.push(at(NEW));
  await fleet.configure({ suspended: true });
  await finish(fleet, "a");
  match(fleet.status().message, /waiting for b, c: .*is suspended/);
  await fleet.push({ "c.yaml": "kind: Cluster\nname: [" });
  match(await fleet.configure({}), /^GitCommitInvalid/);
  deepEqual(fleet.versions(), [NEW, OLD, OLD]);
  fleet.remote.isDown = true;
  match(await fleet.settle(), /^GitFetchFailed/);
  deepEqual(fleet.versions(), [NEW, OLD, OLD], "an outage of the remote ends no hold");
  fleet.remote.isDown = false;
  await fleet.push(at(NEW));
  deepEqual(fleet.versions(), [NEW, NEW, OLD]);
});

Deno.test("an abort lasts until the staged upgrade is deleted", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await fleet.push(at(NEW));
  const name = fleet.status().stagedUpgrade;
  await (await fleet.clientOf("ops@example.com", "Operator")).abort({ name });
  await fleet.push({ "README.md": "x" });
  match(await finish(fleet, "a"), /^GitUpgradeIncomplete; aborted/);
  deepEqual(fleet.versions(), [NEW, OLD, OLD]);
  await removeResource(fleet.admin.state, StagedUpgradeConfig, name);
  equal(await fleet.settle(), "GitUpgradeInProgress; running: b upgrading, c pending");
});

Deno.test("a canary and waves apply where they fit, and a misspelled one stops the plan", async () => {
  const upgrades = { ...STAGED.upgrades, canary: "c", waves: ["env=dev"] };
  await using fleet = await startSourceFleet({ upgrades });
  match(await fleet.push(at(NEW, "ab")), /^GitUpgradeStopped/);
  match(fleet.status().message, /"env=dev" matches none/);
  equal(
    await fleet.push(at(OLD, "c", "labels: {env: dev}")),
    "GitUpgradeInProgress; running: a upgrading, b pending",
  );
});

Deno.test("an upgrade waits for a canary whose other changes are held, and for no other", async () => {
  const held = at(NEW, "c", "---\nkind: Workers\nmachineClass: {name: unknown, size: 1}");
  await using fleet = await startSourceFleet({ upgrades: { ...STAGED.upgrades, canary: "c" } });
  equal(await fleet.push({ ...at(NEW), ...held }), "GitChangesRefused");
  deepEqual(fleet.versions(), [OLD, OLD, OLD]);
  await fleet.configure({ upgrades: { ...STAGED.upgrades, canary: "b" } });
  match(await fleet.settle(), /running: b upgrading, a pending$/);
});

Deno.test("an unknown version and an account without the role change no version", async () => {
  await using fleet = await startSourceFleet(STAGED);
  equal(await fleet.push(at("1.13.99")), "GitChangesRefused");
  match(JSON.stringify(fleet.status().errors), /a\.yaml.*is not offered/);
  await enrol(fleet.state, "team@example.com", "None");
  await grant(
    fleet.state,
    ...[..."abc"].map((id): Parameters<typeof grant>[1] => ["team@example.com", "Operator", id]),
  );
  await fleet.configure({ account: "team@example.com" });
  equal(await fleet.push(at(NEW)), "GitChangesRefused");
  match(fleet.status().message, /needs the role Operator on the whole server/);
  deepEqual(fleet.versions(), [OLD, OLD, OLD]);
});

Deno.test("a user's staged upgrade takes no cluster of a source", async () => {
  await using fleet = await startSourceFleet(STAGED);
  await fleet.apply({ selector: "", clusters: [..."abc"] });
  equal(await fleet.settle(), "Synced; completed: a skipped, b skipped, c skipped");
});

Deno.test("a template leaves patch releases to its channel only if it says so", async () => {
  await using fleet = await startSourceFleet(STAGED);
  const channel = "annotations:\n  batuta.altlinux.org/release-channel: patch\n";
  await offer(fleet, "1.12.12");
  await fleet.push({
    ...at(OLD, "a", `${channel}  batuta.altlinux.org/patch-releases: channel`),
    ...at(OLD, "b", channel),
  });
  const owners = [];
  for (const id of "ab") {
    const cluster = peekResource(fleet.state, Cluster, id);
    if (cluster === undefined) continue;
    owners.push(versionOwnerOf(cluster.metadata)?.kind);
    await replaceResource(fleet.state, Cluster, cluster, {
      ...cluster.metadata,
      spec: { ...cluster.spec, talosVersion: "1.12.12" },
    });
  }
  deepEqual(owners, ["release channel", "git source"]);
  equal(await fleet.settle(), "Synced");
  deepEqual([fleet.versions(), fleet.status().drift], [["1.12.12", OLD, OLD], [
    "update Cluster b",
  ]]);
});
