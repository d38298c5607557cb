// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that restores etcd from a backup or from the data of one member. @module */

import { useState } from "react";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { EtcdBackupSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { RESTORE_LABELS } from "../../../resources/backup/restore_options.ts";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { ClusterProgress } from "../progress/cluster_progress.tsx";
import { useMembers } from "./cluster_view.ts";
import { LastRestore } from "./restore_result.tsx";
import { planRecovery, type RestoreOptions } from "./restore_plan.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";
import type { Proposal } from "../../core/preview/proposal.ts";

function formatTime({ createdAt }: EtcdBackupSpec): string {
  const style = { dateStyle: "medium", timeStyle: "long" } as const;
  return new Date(instantMs(createdAt)).toLocaleString("en-GB", style);
}

interface RestoreProps {
  readonly id: string;
  /** The backup to restore, or empty to recover from a member's data. */
  readonly snapshot: string;
  readonly backups: readonly EtcdBackupSpec[];
  readonly isRunning: boolean;
  readonly onClose: () => void;
}

/** Asks for the data source, and for the control planes that are powered off. */
export function RestoreDialog({ id, snapshot, backups, isRunning, onClose }: RestoreProps) {
  const [options, setOptions] = useState<RestoreOptions>({
    snapshot,
    source: "",
    without: [],
    noCopy: false,
  });
  const controlPlanes = (useMembers(id).value ?? []).filter(({ role }) => role !== "worker");
  const verb = snapshot ? "Restore" : "Recover";
  const proposal = (): Proposal => ({
    title: `${verb} etcd of ${id}`,
    verb,
    plan: async (api) => ({
      ...await planRecovery(api, id, options),
      progress: (
        <>
          <ClusterProgress id={id} only={["restore"]} />
          <LastRestore id={id} />
        </>
      ),
    }),
  });
  return (
    <FormDialog
      title={`${verb} etcd`}
      onClose={onClose}
      needs={{ role: "Admin", cluster: id }}
      proposal={proposal}
    >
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
                label: formatTime(one) + (one.isSafetyCopy ? " (safety copy)" : ""),
              }))}
            />
            <Checkbox
              label={RESTORE_LABELS.copy}
              value={!options.noCopy}
              onChange={(isSaved) => setOptions({ ...options, noCopy: !isSaved })}
            />
          </>
        )
        : (
          <Select
            label={RESTORE_LABELS.source}
            value={options.source}
            onChange={(source) => setOptions({ ...options, source })}
            options={[
              { value: "", label: "The member with the most recent data" },
              ...controlPlanes.map(({ id, name }) => ({ value: id, label: name })),
            ]}
          />
        )}
      {(isRunning || snapshot !== "") && (
        <Checkbox
          label="Start again if the same restore is running or has finished"
          value={options.restart === true}
          onChange={(restart) => setOptions({ ...options, restart })}
        />
      )}
      {controlPlanes.filter((row) => row.state !== "running" || options.without.includes(row.id))
        .map((row) => (
          <Checkbox
            key={row.id}
            label={`${row.name} ${RESTORE_LABELS.without}`}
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
    </FormDialog>
  );
}
