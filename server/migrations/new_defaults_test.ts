// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create, toBinary } from "@bufbuild/protobuf";
import { redactedText } from "../../controllers/config/config_text.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  StagedUpgradeCommandSpec_Verb as Verb,
  StagedUpgradeSpec_Phase as Phase,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { EtcdBackupEncryption, EtcdBackupKey } from "../../resources/backup/etcd_backups.ts";
import { PreservedBackups } from "../../resources/backup/preserved_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { KubernetesReleaseList } from "../../resources/kubernetes/kubernetes_release.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { Config as ServerIdentity } from "../../resources/link/join_config.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterReleaseStatus } from "../../resources/release/cluster_release_status.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeCommand } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { StagedWrites } from "../../resources/staged_upgrades/staged_writes.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { describeNewDefaults, newDefaults } from "./new_defaults.ts";
import { configWith, migrateWithKills } from "./testing.ts";

const RUNNING =
  'version: v1alpha1\nmachine: {type: worker}\ncluster: {controlPlane: {endpoint: "https://a.example"}}\n';
const MODULE = "{apiVersion: v1alpha1, kind: KernelModuleConfig, name: a, parameters: [b=1]}";
const MIRROR =
  '{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: a.example, endpoints: [{url: "http://b"}]}';
const WINDOWS = [{ cron: "0 2 * * *", duration: "1h" }];

type Store = (state: StateCore) => Promise<unknown>;

/** A server of 0.6.0 without the key `defaults`. */
async function storeUnprotected(state: StateCore): Promise<void> {
  await putResource(state, ServerIdentity, { id: "siderolink-config", spec: { privateKey: "k" } });
  const spec = { defaults: "none", missingSettings: ["serverBackup.interval"] };
  await putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec });
}

/** What the same server stores with `defaults: "0.6"`. */
async function storeProtected(state: StateCore): Promise<void> {
  const spec = { defaults: "0.6", canaryReboots: true };
  await putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec });
  await putResource(state, KubernetesReleaseList, { id: "registry", spec: {} });
  await putResource(state, FeaturesConfig, {
    id: "features-config",
    spec: { etcdBackupSettings: { defaultInterval: { seconds: 21_600n }, preferS3: true } },
  });
}

function upgrade(keys: object, ...stores: Store[]): Promise<StateCore> {
  return migrateWithKills(newDefaults(configWith(keys)), async (state) => {
    for (const store of [storeUnprotected, ...stores]) await store(state);
  });
}

async function storeMachine(state: StateCore, id: string, waiting?: string, labels = {}) {
  const bytes = (text: string) => new TextEncoder().encode(text);
  await putResource(state, ClusterMachine, {
    id,
    labels: { [LABEL_CLUSTER]: id, ...labels },
    spec: {},
  });
  const data = bytes(waiting ? `${RUNNING}---\n${waiting}\n` : RUNNING);
  await putResource(state, ClusterMachineConfig, { id, spec: { data } });
  await putResource(state, ClusterMachineConfigStatus, {
    id,
    spec: {
      clusterMachineConfigSha256: createHash("sha256").update(RUNNING).digest("hex"),
      redactedCurrentMachineConfig: redactedText(bytes(RUNNING)),
    },
  });
}

async function storeWaitingChanges(state: StateCore): Promise<void> {
  await storeMachine(state, "module", MODULE);
  await putResource(state, ClusterMaintenance, { id: "module", spec: { windows: WINDOWS } });
  await storeMachine(state, "paused-for-a-day", MODULE);
  const pause = { reason: "a day", until: { seconds: 4_000_000_000n } };
  await putResource(state, ClusterMaintenance, { id: "paused-for-a-day", spec: { pause } });
  await storeMachine(state, "mirror", MIRROR);
  await storeMachine(state, "settled");
  await storeMachine(state, "only-control-plane", MODULE, { [LABEL_CONTROL_PLANE_ROLE]: "" });
}

function pausedOf(state: StateCore): string[] {
  return listResources(state, ClusterMaintenance)
    .flatMap(({ metadata, spec }) => spec.pause && !spec.pause.until ? metadata.id : []);
}

Deno.test("only a cluster whose waiting change would now reboot a canary is paused, and only once", async () => {
  let told: string[] = [];
  const state = await upgrade(
    {},
    storeWaitingChanges,
    (old) => Promise.resolve(told = describeNewDefaults(old, configWith())),
  );
  deepStrictEqual(pausedOf(state), ["module", "paused-for-a-day"]);
  match(told.join("\n"), /^Cluster "module" is paused.*\nCluster "paused-for-a-day" is paused.*$/);
  strictEqual(
    peekResource(state, ClusterMaintenance, "module")?.spec.windows[0]?.cron,
    "0 2 * * *",
  );
  await putResource(state, ClusterMaintenance, { id: "module", spec: {} });
  await newDefaults(configWith()).run(state);
  deepStrictEqual(pausedOf(state), ["paused-for-a-day"]);
});

Deno.test("no cluster is paused if canary reboots were on, or stay off", async () => {
  deepStrictEqual(pausedOf(await upgrade({}, storeWaitingChanges, storeProtected)), []);
  const off = { risks: { canaryReboots: false } };
  deepStrictEqual(pausedOf(await upgrade(off, storeWaitingChanges)), []);
});

Deno.test("a staged change is paused if it may reboot a canary of a later cluster", async () => {
  const state = await upgrade({}, async (state) => {
    const store = async (
      id: string,
      data: string,
      { phase = Phase.RUNNING, writtenMs = 0 } = {},
    ) => {
      const spec = {
        phase,
        settings: { change: { patch: "p" } },
        clusters: [{ name: "c", writtenMs }],
      };
      await putResource(state, StagedUpgrade, { id, spec });
      const specs = [toBinary(ConfigPatch.schema, create(ConfigPatch.schema, { data }))];
      const writes = [{ cluster: "c", after: { spec: 0 } }];
      await putResource(state, StagedWrites, { id, spec: { specs, writes } });
    };
    await store("module", MODULE);
    await store("mirror", MIRROR);
    await store("labels", "machine: {nodeLabels: {a: b}}");
    await store("written", MODULE, { writtenMs: 1 });
    await store("ended", MODULE, { phase: Phase.ABORTED });
    await store("aborting", MODULE);
    const spec = { id: "by-a-user", verb: Verb.ABORT };
    await putResource(state, StagedUpgradeCommand, { id: "aborting", spec });
  });
  deepStrictEqual(
    listResources(state, StagedUpgradeCommand).map((
      { metadata, spec },
    ) => [metadata.id, spec.verb]),
    [["aborting", Verb.ABORT], ["module", Verb.PAUSE]],
  );
});

Deno.test("a release channel ignores discovered releases only if the upgrade turns discovery on", async () => {
  const store: Store = async (state) => {
    const annotations = { [SETTINGS.releaseChannel.key]: "patch" };
    await putResource(state, Cluster, { id: "follows", annotations, spec: {} });
    await putResource(state, Cluster, { id: "other", spec: {} });
  };
  const marked = (state: StateCore) =>
    listResources(state, ClusterReleaseStatus)
      .flatMap(({ metadata, spec }) => spec.ignoresDiscovered ? metadata.id : []);
  deepStrictEqual(marked(await upgrade({}, store)), ["follows"]);
  deepStrictEqual(marked(await upgrade({}, store, storeProtected)), []);
  deepStrictEqual(marked(await upgrade({ kubernetesReleases: { discover: false } }, store)), []);
});

Deno.test("backups are preserved where the upgrade starts a schedule, or changes the location", async () => {
  const store: Store = async (state) => {
    const own = { backupConfiguration: { enabled: true, interval: { seconds: 3600n } } };
    for (const [id, spec] of [["manual", {}], ["scheduled", own]] as const) {
      await putResource(state, Cluster, { id, spec });
      await putResource(state, ClusterUUID, { id, spec: { uuid: `${id}-uuid` } });
      await putResource(state, EtcdBackupEncryption, { id, spec: {} });
      await putResource(state, EtcdBackupKey, { id: `${id}-uuid`, spec: {} });
    }
    await putResource(state, EtcdBackupKey, { id: "deleted-uuid", spec: {} });
    await putResource(state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec: {} });
  };
  const preserved = async (keys: object, ...more: Store[]) => {
    const [found] = listResources(await upgrade(keys, store, ...more), PreservedBackups);
    return [found?.spec.clusters, found?.spec.server];
  };
  const folder = { etcdBackup: { folder: "/backups" } };
  const off = { etcdBackup: { defaultInterval: "0s" }, serverBackup: { interval: "0s" } };
  deepStrictEqual(await preserved({}), [["deleted-uuid", "manual-uuid"], true]);
  deepStrictEqual(await preserved(folder), [
    ["deleted-uuid", "manual-uuid", "scheduled-uuid"],
    true,
  ]);
  deepStrictEqual(await preserved(folder, storeProtected), [[], false]);
  deepStrictEqual(await preserved(off), [[], false]);
});

Deno.test("the second start of a new server is no upgrade", async () => {
  const step = newDefaults(configWith());
  const state = await migrateWithKills(step, () => Promise.resolve(), false);
  await storeUnprotected(state);
  await storeWaitingChanges(state);
  strictEqual(await step.run(state), 0);
  deepStrictEqual(pausedOf(state), []);
});
