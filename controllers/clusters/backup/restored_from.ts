// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A controller input: the retained keys of the deleted cluster that a new cluster is restored from.
 *
 * @module
 */

import { named } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { EtcdBackupKey } from "../../../resources/backup/etcd_backups.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";

/** The deleted cluster's UUID, secrets and backup key; absent unless the cluster is restored. */
export const RESTORED_FROM = named(
  EtcdBackupKey,
  ({ metadata }: Resource<typeof Cluster>) => metadata.annotations[ANNOTATION_RESTORE_FROM],
);
