// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compacts a full etcd, as the first step of a defragmentation. @module */

import { formatError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import type { Labelled } from "../../../lib/cosi/inputs.ts";
import { EtcdCompaction } from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { bundleOfSecrets } from "../../../talos/config/secrets/bundle.ts";
import { COMPACTION_CALL_MS } from "../timers.ts";
import { type CheckContext, checkDefragmentation } from "./defragmentation_check.ts";
import { isOnlyFull, type Status } from "./defragmentation_plan.ts";

/**
 * Asks every member, because each answers only when its own database is compacted. One answer is
 * enough, and without any the run still goes on: the files may have free pages already.
 */
export async function compact(
  cluster: Labelled,
  status: Status,
  context: CheckContext & { readonly talos: Pick<TalosApi, "etcdCompact"> },
): Promise<Status> {
  const { talos, reader, signal } = context;
  const secrets = await reader.find(ClusterSecret, cluster.metadata.id);
  if (secrets === undefined) throw new Error("the cluster's secrets are missing");
  const { members, refusal, clear } = await checkDefragmentation(cluster, status, context);
  const isCleared = !refusal && clear && members && isOnlyFull(members);
  if (!isCleared || status.run === undefined) return status;
  const { crt, key } = bundleOfSecrets(secrets.spec).certs.etcd;
  const options = { ca: { crt, key: new Secret(key) }, signal, timeoutMs: COMPACTION_CALL_MS };
  let error = "";
  const answers = await Promise.all(
    members.databases.map(({ machine }) =>
      talos.etcdCompact(clear(machine), options).catch((cause) => {
        signal.throwIfAborted();
        error = `on ${machine}: ${formatError(cause)}`;
      })
    ),
  );
  let compaction = EtcdCompaction.FAILED;
  if (answers.includes("compacted")) compaction = EtcdCompaction.DONE;
  else if (answers.includes("unchanged")) compaction = EtcdCompaction.UNCHANGED;
  return {
    ...status,
    // A member that was defragmented before the alarm has more free pages now.
    run: { ...status.run, compaction, done: [] },
    compactionError: compaction === EtcdCompaction.FAILED ? error : "",
  };
}
