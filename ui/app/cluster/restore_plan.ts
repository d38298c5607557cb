// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans a restore of etcd, by the server's dry run. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type {
  EtcdRecoveryAnswer,
  EtcdRecoverySpec,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import { ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { uuidsIn } from "../../../resources/machine/host_names.ts";
import type { Api } from "../../core/connection/api.ts";
import { write } from "../../core/preview/apply.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call, put } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { capitalize } from "../../core/text/format.ts";

/** The source of the data, and the control planes to leave out. */
export type RestoreOptions =
  & Pick<EtcdRecoverySpec, "snapshot" | "source" | "without" | "noCopy">
  & { readonly restart?: boolean };

const ANSWER_MS = 120_000;

/** Returns a random request ID. `randomUUID` is not available over plain HTTP. */
export function newRequestId(): string {
  return crypto.getRandomValues(new BigUint64Array(1)).join();
}

async function requestRecovery(
  api: Api,
  id: string,
  options: RestoreOptions,
  dryRun: boolean,
): Promise<EtcdRecoveryAnswer> {
  const request = newRequestId();
  await write(
    api,
    await put(api, EtcdRecovery, id, {
      spec: { ...options, dryRun, request, namesButtons: true },
      labels: { [LABEL_CLUSTER]: id },
    }),
  );
  const endMs = Date.now() + ANSWER_MS;
  const what = { case: "resources", value: { type: EtcdRecoveryStatus.type, id } } as const;
  // The stream's heartbeats let the loop see its deadline.
  for await (const _ of api.client(ViewService).watch({ what })) {
    const answer = (await api.find(EtcdRecoveryStatus, id))?.spec.answer;
    if (answer?.request === request) return answer;
    if ((await api.find(EtcdRecovery, id))?.spec.request !== request || Date.now() > endMs) break;
  }
  throw new CodedError(
    "aborted",
    `The restore request timed out, or another user sent a request at the same time: see "${sh`batuta ctl get etcdrecoverystatus ${id} -o yaml`}"`,
  );
}

/** Plans a restore from a backup, or a recovery from a member's data. */
export async function planRecovery(api: Api, id: string, options: RestoreOptions): Promise<Plan> {
  const { findings, steps, problems, isRunning } = await requestRecovery(api, id, options, true);
  const begin = async (): Promise<void> => {
    const { problems } = await requestRecovery(api, id, options, false);
    if (problems.length === 0) return;
    throw new CodedError(
      "failedPrecondition",
      `Cannot restore etcd of cluster "${id}": ${problems.join("; ")}`,
    );
  };
  return {
    steps: [call(`Restore etcd from ${options.snapshot || "the data of a member"}`, begin)],
    // While etcd runs, the most up-to-date member changes between dry runs, so a restore from a
    // backup compares only the step count and the machines.
    basis: options.snapshot ? [String(steps.length), ...uuidsIn(steps.join(" ")).sort()] : steps,
    notes: [...steps.map((step, at) => `${at + 1}. ${capitalize(step)}`), ...findings],
    problems: isRunning ? ["This restore is already running."] : problems,
    weight: "dataLoss",
    name: id,
    follow: [],
    command: ctl(
      "cluster",
      ...options.snapshot
        ? ["restore", id, options.snapshot, ...options.noCopy ? ["--no-copy"] : []]
        : ["recover", id, ...options.source ? ["--from", options.source] : []],
      ...options.without.flatMap((machine) => ["--without", machine]),
      ...options.restart ? ["--restart"] : [],
    ),
  };
}
