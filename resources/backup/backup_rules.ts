// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates etcd backup settings and requests: schedules, the S3 bucket, manual backups and
 * restores.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { durationMs } from "@bufbuild/protobuf/wkt";
import { sh } from "../../lib/base/shell.ts";
import type { Refuse } from "../../lib/cosi/resource.ts";
import { Cluster } from "../cluster/cluster.ts";
import { ClusterUUID } from "../cluster/cluster_identity.ts";
import type { MachineSet } from "../cluster/machine_set.ts";
import { ANNOTATION_RESTORE_FROM, LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../labels.ts";
import { defineRules, hasChanged, onWrite, type Rule, type RuleContext } from "../rules.ts";
import { FeaturesConfig } from "../system/server.ts";
import { DeletedCluster, EtcdBackup, EtcdBackupKey, EtcdManualBackup } from "./etcd_backups.ts";
import {
  EtcdBackupS3Config,
  EtcdBackupStoreStatus,
  NO_STORE,
  S3_CONFIG_ID,
} from "./backup_store.ts";
import { EtcdRecovery } from "./etcd_recovery.ts";
import { SERVER_BACKUP_ID, ServerBackupRequest } from "./server_backup.ts";

function kindOfStore(context: RuleContext): string {
  // The status can lag behind an S3 configuration that was just created.
  if (context.list(EtcdBackupStoreStatus)[0]?.spec.configurationName === "local") return "local";
  return context.find(EtcdBackupS3Config, S3_CONFIG_ID) === undefined ? "disabled" : "s3";
}

function requireStore(field: string, refuse: Refuse, context: RuleContext): void {
  if (kindOfStore(context) === "disabled") refuse(field, `would have no effect: ${NO_STORE}`);
}

/** Validates the backup schedule of a Cluster. */
export const checkBackupSchedule: Rule<typeof Cluster.schema> = (
  { spec, stored },
  refuse,
  context,
) => {
  const wanted = spec.backupConfiguration;
  if (!wanted?.enabled || !hasChanged(stored?.spec.backupConfiguration, wanted)) return;
  requireStore("spec.backupConfiguration", refuse, context);
  const { minInterval, maxInterval } = context.list(FeaturesConfig)[0]?.spec.etcdBackupSettings ??
    {};
  if (minInterval === undefined || maxInterval === undefined) return;
  const ms = wanted.interval === undefined ? 0 : durationMs(wanted.interval);
  if (ms >= durationMs(minInterval) && ms <= durationMs(maxInterval)) return;
  refuse(
    "spec.backupConfiguration.interval",
    `must be from ${minInterval.seconds}s (etcdBackup.minimumInterval) to ${maxInterval.seconds}s`,
    `${ms / 1000}s`,
  );
};

/** Validates the annotation with which a new Cluster takes over a deleted cluster's backups. */
export const checkRestoreFrom: Rule<typeof Cluster.schema> = (
  { metadata, stored },
  refuse,
  context,
) => {
  const uuid = metadata.annotations[ANNOTATION_RESTORE_FROM];
  if (uuid === undefined || uuid === stored?.metadata.annotations[ANNOTATION_RESTORE_FROM]) return;
  const field = `the annotation ${ANNOTATION_RESTORE_FROM}`;
  if (stored !== undefined) return refuse(field, "can be set only when the cluster is created");
  const isInUse = context.list(ClusterUUID).some(({ spec }) => spec.uuid === uuid) ||
    context.list(Cluster).some(({ metadata }) =>
      metadata.annotations[ANNOTATION_RESTORE_FROM] === uuid
    );
  if (isInUse || context.find(EtcdBackupKey, uuid) === undefined) {
    refuse(field, 'must be a UUID from "batuta ctl backup list --deleted"', uuid);
  }
};

/** Validates the `bootstrapSpec` of a MachineSet that is restored from a backup. */
export const checkBootstrapSpec: Rule<typeof MachineSet.schema> = (
  { metadata, spec, stored },
  refuse,
  context,
) => {
  const wanted = spec.bootstrapSpec;
  if (!wanted?.snapshot && !wanted?.clusterUuid) return;
  if (!hasChanged(stored?.spec.bootstrapSpec, wanted)) return;
  if (stored !== undefined || !Object.hasOwn(metadata.labels, LABEL_CONTROL_PLANE_ROLE)) {
    const rule = 'can be set only when a control plane is created; "batuta ctl cluster restore" ' +
      "restores an existing cluster";
    return refuse("spec.bootstrapSpec", rule);
  }
  const cluster = metadata.labels[LABEL_CLUSTER] ?? "";
  // A template can create the machine set before a controller has written the ClusterUUID.
  const uuid = context.find(ClusterUUID, cluster)?.spec.uuid ??
    context.find(Cluster, cluster)?.metadata.annotations[ANNOTATION_RESTORE_FROM];
  if (wanted.clusterUuid !== uuid) {
    const rule = `must be ${
      uuid ?? "the UUID"
    } of this cluster, because a backup works only with the secrets of its own cluster`;
    return refuse("spec.bootstrapSpec.clusterUuid", rule, wanted.clusterUuid);
  }
  const backups = [
    ...context.list(EtcdBackup, { [LABEL_CLUSTER]: cluster }).map(({ spec }) => spec),
    ...context.find(DeletedCluster, wanted.clusterUuid)?.spec.backups ?? [],
  ];
  if (backups.some(({ snapshot }) => snapshot === wanted.snapshot)) return;
  refuse(
    "spec.bootstrapSpec.snapshot",
    `must be a snapshot listed by "${sh`batuta ctl backup list ${cluster}`}"`,
    wanted.snapshot,
  );
};

const checkRequest: Rule<DescMessage> = ({ metadata: { id } }, refuse, context) => {
  if (context.find(Cluster, id)?.metadata.phase !== "running") {
    refuse("metadata.id", "must name a cluster that exists and is not being removed", id);
  }
  requireStore("the request", refuse, context);
};

const checkMoment: Rule<typeof EtcdManualBackup.schema> = ({ spec: { backupAt } }, refuse) => {
  if (backupAt === undefined || Math.abs(Number(backupAt.seconds) - Date.now() / 1000) <= 60) {
    return;
  }
  const rule = "must be omitted or within a minute of now, because the backup starts immediately";
  refuse("spec.backupAt.seconds", rule, Number(backupAt.seconds));
};

const checkRecovery: Rule<typeof EtcdRecovery.schema> = ({ spec, stored }, refuse) => {
  const isRepeated = stored?.spec.request === spec.request && hasChanged(stored.spec, spec);
  if (spec.request === "" || isRepeated) {
    refuse(
      "spec.request",
      "must be a non-empty ID that differs from the previous request's",
      spec.request,
    );
  }
  if (spec.noCopy && spec.snapshot === "") refuse("spec.noCopy", "needs spec.snapshot");
};

const checkBucket: Rule<typeof EtcdBackupS3Config.schema> = ({ metadata, spec }, refuse) => {
  if (metadata.id !== S3_CONFIG_ID) refuse("metadata.id", `must be "${S3_CONFIG_ID}"`, metadata.id);
  if (!/^\w[\w.-]{1,254}$/.test(spec.bucket.trim())) {
    refuse(
      "spec.bucket",
      "must be the name of a bucket, without s3:// and without a path",
      spec.bucket,
    );
  }
  if (!/^[\w-]*$/.test(spec.region.trim())) {
    refuse("spec.region", 'must be a name such as "eu-west-1"', spec.region);
  }
  const endpoint = spec.endpoint.trim();
  if (endpoint !== "" && !(/^https?:\/\/[^\s@?#]+$/i.test(endpoint) && URL.canParse(endpoint))) {
    // The error omits the value, which may contain a password.
    refuse(
      "spec.endpoint",
      "must be an http:// or https:// URL without user and query, or empty for AWS",
    );
  }
  for (const field of ["accessKeyId", "secretAccessKey", "sessionToken"] as const) {
    const value = spec[field].trim();
    if (value === "" && field !== "sessionToken") {
      refuse(`spec.${field}`, "is required: the server has no other source of S3 credentials");
    } else if (/[^ -~]/.test(value)) refuse(`spec.${field}`, "must be one line of ASCII");
  }
};

const checkServerRequest: Rule<typeof ServerBackupRequest.schema> = (
  { metadata: { id }, spec },
  refuse,
  context,
) => {
  if (id !== SERVER_BACKUP_ID) refuse("metadata.id", `must be "${SERVER_BACKUP_ID}"`, id);
  if (!/^.{1,100}$/.test(spec.request)) refuse("spec.request", "must have 1 to 100 characters");
  requireStore("the request", refuse, context);
};

/** Validation rules of the S3 configuration, manual backups and etcd recoveries. */
export const backupRules = [
  defineRules({ type: EtcdBackupS3Config, form: [onWrite(checkBucket)] }),
  defineRules({ type: ServerBackupRequest, form: [], meaning: [onWrite(checkServerRequest)] }),
  defineRules({
    type: EtcdManualBackup,
    form: [onWrite(checkMoment)],
    meaning: [onWrite(checkRequest)],
  }),
  defineRules({
    type: EtcdRecovery,
    form: [onWrite(checkRecovery)],
    meaning: [onWrite(checkRequest)],
  }),
];
