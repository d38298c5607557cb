// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restores etcd from a backup or from the data of one member. The preview shows the result of the
 * server's dry run.
 *
 * @module
 */

import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type {
  EtcdRecoveryAnswer,
  EtcdRecoverySpec,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import { ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import type { EtcdBackupSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { uuidsIn } from "../../../resources/machine/host_names.ts";
import type { Api } from "../../core/connection/api.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Checkbox, Form, Select } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { write } from "../../core/preview/apply.ts";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call, put } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { capitalize } from "../../core/text/format.ts";
import { ClusterProgress } from "../progress/cluster_progress.tsx";
import { useMembers } from "./cluster_view.ts";
import { LastRestore } from "./restore_result.tsx";

type RestoreOptions = Pick<EtcdRecoverySpec, "snapshot" | "source" | "without" | "noCopy">;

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
      spec: { ...options, dryRun, request },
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

async function planRecovery(api: Api, id: string, options: RestoreOptions): Promise<Plan> {
  const { findings, steps, problems } = await requestRecovery(api, id, options, true);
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
    detail: <RestorePlan steps={steps} findings={findings} />,
    problems,
    weight: "dataLoss",
    name: id,
    follow: [],
    progress: (
      <>
        <ClusterProgress id={id} only={["restore"]} />
        <LastRestore id={id} />
      </>
    ),
    command: ctl(
      "cluster",
      ...options.snapshot
        ? ["restore", id, options.snapshot, ...options.noCopy ? ["--no-copy"] : []]
        : ["recover", id, ...options.source ? ["--from", options.source] : []],
      ...options.without.flatMap((machine) => ["--without", machine]),
    ),
  };
}

function RestorePlan({ steps, findings }: Pick<EtcdRecoveryAnswer, "steps" | "findings">) {
  const named = useNamesIn([...steps, ...findings]);
  const item = (text: string) => (
    <li key={text}>
      <Text value={text} />
    </li>
  );
  return (
    <>
      {steps.length > 0 && (
        <ol aria-label="Restore steps">{steps.map(capitalize).map(named).map(item)}</ol>
      )}
      <h3>Control planes</h3>
      <ul className="list" aria-label="Control planes">{findings.map(named).map(item)}</ul>
    </>
  );
}

function formatTime({ createdAt }: EtcdBackupSpec): string {
  const style = { dateStyle: "medium", timeStyle: "long" } as const;
  return new Date(instantMs(createdAt)).toLocaleString("en-GB", style);
}

interface RestoreProps {
  readonly id: string;
  /** The backup to restore, or empty to recover from a member's data. */
  readonly snapshot: string;
  readonly backups: readonly EtcdBackupSpec[];
  readonly safetyCopies?: readonly string[];
  readonly onClose: () => void;
}

/** Asks for the data source, and for the control planes that are powered off. */
export function RestoreDialog({ id, snapshot, backups, safetyCopies, onClose }: RestoreProps) {
  const propose = usePropose();
  const [options, setOptions] = useState<RestoreOptions>({
    snapshot,
    source: "",
    without: [],
    noCopy: false,
  });
  const controlPlanes = (useMembers(id).value ?? []).filter(({ role }) => role !== "worker");
  const verb = snapshot ? "Restore" : "Recover";
  const preview = () =>
    propose({
      title: `${verb} etcd of ${id}`,
      verb,
      plan: (api) => planRecovery(api, id, options),
      onDone: onClose,
    });
  return (
    <Dialog title={`${verb} etcd`} onClose={onClose}>
      <Form submit="Preview" needs={{ role: "Admin", cluster: id }} onSubmit={preview}>
        {snapshot
          ? (
            <>
              <Select
                label="Backup"
                value={options.snapshot}
                onChange={(snapshot) => setOptions({ ...options, snapshot })}
                hint="All Kubernetes changes made after this backup are lost."
                options={backups.map((one) => ({
                  value: one.snapshot,
                  label: formatTime(one) +
                    (safetyCopies?.includes(one.snapshot) ? " (safety copy)" : ""),
                }))}
              />
              <Checkbox
                label="Back up the current data first"
                value={!options.noCopy}
                onChange={(isSaved) => setOptions({ ...options, noCopy: !isSaved })}
              />
            </>
          )
          : (
            <Select
              label="Source member"
              value={options.source}
              onChange={(source) => setOptions({ ...options, source })}
              options={[
                { value: "", label: "The member with the most recent data" },
                ...controlPlanes.map(({ id, name }) => ({ value: id, label: name })),
              ]}
            />
          )}
        {controlPlanes.filter((row) => row.state !== "running" || options.without.includes(row.id))
          .map((row) => (
            <Checkbox
              key={row.id}
              label={`${row.name} is powered off: continue without it`}
              value={options.without.includes(row.id)}
              onChange={(isOff) =>
                setOptions({
                  ...options,
                  without: isOff
                    ? [...options.without, row.id]
                    : options.without.filter((one) => one !== row.id),
                })}
            />
          ))}
      </Form>
    </Dialog>
  );
}
