// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Up to release 0.6.0, canary reboots, release discovery, scheduled backups and the preference for a
 * bucket could be off by default. This step keeps them from rebooting, upgrading or deleting anything
 * when an upgrade turns them on.
 *
 * A state is old while it has no PreservedBackups. The step runs before the state is seeded, so the
 * RiskPolicy and the FeaturesConfig still have the settings of the last server.
 *
 * @module
 */

import { followsDefault } from "../../controllers/clusters/backup/schedule.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  putResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { StagedUpgradeCommandSpec_Verb as Verb } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackupS3Config } from "../../resources/backup/backup_store.ts";
import { EtcdBackupEncryption, EtcdBackupKey } from "../../resources/backup/etcd_backups.ts";
import {
  PRESERVED_BACKUPS_ID,
  PreservedBackups,
} from "../../resources/backup/preserved_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { KubernetesReleaseList } from "../../resources/kubernetes/kubernetes_release.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { releaseDelayOf } from "../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../resources/release/cluster_release_status.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeCommand } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { releaseSourceOf } from "../config/kubernetes_releases_section.ts";
import type { Config } from "../config/parse_config.ts";
import { findPrivateKey } from "../seed/seed.ts";
import { listClustersToReboot, listStagedToReboot } from "./canary_reboots.ts";
import { type Migration, rewrite } from "./migration.ts";
import { pauseCluster } from "./pause.ts";

const PAUSE_REASON = "since the server's upgrade, a waiting change may reboot one machine to " +
  "test it: resume to accept that, or undo the change first";

/** What the step does to an old state. */
interface Changes {
  readonly pausedClusters: readonly string[];
  readonly pausedUpgrades: readonly string[];
  readonly channels: readonly string[];
  readonly preserved: { readonly clusters: string[]; readonly server: boolean };
  readonly movesToBucket: boolean;
}

function isOld(state: StateView): boolean {
  return state.snapshot(PreservedBackups).length === 0;
}

function findChanges(state: StateView, config: Config): Changes {
  const policy = listResources(state, RiskPolicy)[0]?.spec;
  const backups = listResources(state, FeaturesConfig)[0]?.spec.etcdBackupSettings;
  const startsReboots = config.risks.canaryReboots && !policy?.canaryReboots;
  const startsDiscovery = releaseSourceOf(config) !== "" &&
    state.snapshot(KubernetesReleaseList).length === 0;
  const movesToBucket = config.etcdBackup.folder !== undefined && !backups?.preferS3 &&
    state.snapshot(EtcdBackupS3Config).length > 0;
  const startsSchedule = config.etcdBackup.defaultInterval !== undefined &&
    backups?.defaultInterval === undefined;
  // Releases before 0.5.0 did not record whether they backed the server up.
  const startsServerSchedule = config.serverBackup.interval !== undefined &&
    (!policy?.defaults || policy.missingSettings.includes("serverBackup.interval"));
  const preserved = [...clustersWithBackups(state)].flatMap(([uuid, cluster]) =>
    movesToBucket || startsSchedule && (!cluster || followsDefault(cluster)) ? uuid : []
  );
  return {
    pausedClusters: startsReboots ? listClustersToReboot(state) : [],
    pausedUpgrades: startsReboots ? listStagedToReboot(state) : [],
    channels: state.snapshot(Cluster).flatMap(({ metadata }) =>
      startsDiscovery && releaseDelayOf(metadata) !== undefined ? metadata.id : []
    ),
    preserved: { clusters: preserved.sort(), server: movesToBucket || startsServerSchedule },
    movesToBucket,
  };
}

/** By UUID. A deleted cluster is `undefined`: its successor takes over its backups. */
function clustersWithBackups(state: StateView) {
  return new Map([
    ...state.snapshot(EtcdBackupKey).map(({ metadata }) => [metadata.id, undefined] as const),
    ...listResources(state, ClusterUUID)
      .filter(({ metadata }) => peekResource(state, EtcdBackupEncryption, metadata.id))
      .map(({ metadata, spec }) => [spec.uuid, peekResource(state, Cluster, metadata.id)] as const),
  ]);
}

/** A user's abort that has not been carried out yet stays. */
async function pauseUpgrade(state: StateCore, id: string): Promise<void> {
  const waiting = peekResource(state, StagedUpgradeCommand, id)?.spec;
  const observed = peekResource(state, StagedUpgrade, id)?.spec.observedCommand;
  if (waiting?.verb === Verb.ABORT && waiting.id !== observed) return;
  await putResource(state, StagedUpgradeCommand, {
    id,
    spec: {
      id: "canary-reboots",
      verb: Verb.PAUSE,
      actor: "server",
      pause: { reason: PAUSE_REASON },
    },
  });
}

async function markChannels(state: StateCore, clusters: readonly string[]): Promise<void> {
  for (const id of clusters.filter((id) => !peekResource(state, ClusterReleaseStatus, id))) {
    const content = { labels: { [LABEL_CLUSTER]: id }, spec: {} };
    const draft = draftOf(ClusterReleaseStatus, newMetadata(ClusterReleaseStatus, id), content);
    await state.create(draft, { owner: "release.ClusterReleaseStatusController" });
  }
  await rewrite(
    state,
    ClusterReleaseStatus,
    ({ spec }) => ({ spec: { ...spec, ignoresDiscovered: true } }),
    ({ id }) => clusters.includes(id),
  );
}

/** Creates the step for a server that starts with this configuration. */
export function newDefaults(config: Config): Migration {
  return {
    name: "protections that are on by default",
    async run(state) {
      if (!isOld(state)) return 0;
      const id = PRESERVED_BACKUPS_ID;
      if (findPrivateKey(state) === undefined) {
        await putResource(state, PreservedBackups, { id, spec: {} });
        return 0;
      }
      const { pausedClusters, pausedUpgrades, channels, preserved } = findChanges(state, config);
      for (const cluster of pausedClusters) await pauseCluster(state, cluster, PAUSE_REASON);
      for (const upgrade of pausedUpgrades) await pauseUpgrade(state, upgrade);
      await markChannels(state, channels);
      await putResource(state, PreservedBackups, { id, spec: preserved });
      return pausedClusters.length + pausedUpgrades.length + channels.length + 1;
    },
  };
}

/** The changes that need a user afterwards. */
export function describeNewDefaults(state: StateView, config: Config): string[] {
  if (!isOld(state)) return [];
  const { pausedClusters, pausedUpgrades, channels, movesToBucket } = findChanges(state, config);
  const why = "is paused, because its waiting change may now reboot a canary.";
  return [
    ...pausedClusters.map((id) => `Cluster "${id}" ${why}`),
    ...pausedUpgrades.map((id) => `Staged upgrade "${id}" ${why}`),
    ...channels.map((id) =>
      `The release channel of "${id}" installs no discovered release until it is set again.`
    ),
    ...movesToBucket
      ? [
        "New backups go to the stored bucket. To stay with the folder, delete the EtcdBackupS3Config.",
      ]
      : [],
  ];
}
