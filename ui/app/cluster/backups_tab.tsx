// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Backups tab of a cluster: lists, schedules and restores etcd backups. @module */

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { useState } from "react";
import { formatSize } from "../../../lib/lang/size.ts";
import { instantMs, type LiveView, writtenMs } from "../../../lib/cosi/resource.ts";
import {
  type EtcdBackupSpec,
  type EtcdBackupStatusSpec,
  EtcdBackupStatusSpec_Status as Status,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  EtcdBackup,
  EtcdBackupStatus,
  EtcdManualBackup,
} from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus, NO_STORE } from "../../../resources/backup/backup_store.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_BACKUP_REQUEST } from "../../../resources/labels.ts";
import type { Api } from "../../core/connection/api.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useExisting, useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { put, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { getCluster } from "./cluster_proposals.ts";
import { clusterOperatorRole, useClusterView } from "./cluster_view.ts";
import { formatDurationField, parseDurationField } from "./duration_field.ts";
import { RestoreDialog } from "./restore.tsx";
import { newRequestId } from "./restore_plan.ts";
import { LastRestore } from "./restore_result.tsx";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

const TYPES = { named: [Cluster, EtcdBackupStatus, EtcdRecoveryStatus], labelled: [EtcdBackup] };

/** Requests an immediate etcd backup. */
export function backupRequest(id: string): Proposal {
  // The spec has no timestamp, because the browser's clock may differ from the server's.
  const content = { spec: {}, annotations: { request: newRequestId() } };
  return {
    title: `Back up etcd of ${id}`,
    verb: "Back up",
    plan: async (api) => ({
      steps: [await put(api, EtcdManualBackup, id, content)],
      command: ctl("backup", "create", id),
      follow: [],
      progress: <BackupProgress id={id} />,
    }),
  };
}

/** The state of the backup that was requested last. */
function BackupProgress({ id }: { readonly id: string }) {
  const [request, status] = [useExisting(EtcdManualBackup, id), useExisting(EtcdBackupStatus, id)];
  const takenMs = Number(status.value?.metadata.annotations[ANNOTATION_BACKUP_REQUEST]);
  const spec = request.value && takenMs >= writtenMs(request.value.metadata)
    ? status.value?.spec
    : undefined;
  if (spec?.status === Status.Error) {
    return <Notice tone="attention" title="The backup failed">{spec.error}</Notice>;
  }
  return spec?.status === Status.Ok
    ? <Badge tone="running">The backup is saved and verified.</Badge>
    : <Badge tone="changing">Saving a snapshot of etcd</Badge>;
}

/** Renders the Backups tab. */
export function BackupsTab({ id }: { readonly id: string }) {
  return (
    <Load of={useClusterView(id, TYPES)} what="backups">
      {(view) => <Backups id={id} view={view} />}
    </Load>
  );
}

const COLUMNS: Column<EtcdBackupSpec>[] = [
  { title: "Created", cell: ({ createdAt }) => <Time ms={instantMs(createdAt)} /> },
  {
    title: "Backup",
    cell: ({ snapshot }) => <Text value={snapshot} mono />,
    width: 220,
    grow: 2,
  },
  {
    title: "Kind",
    cell: ({ isSafetyCopy }) => isSafetyCopy ? <Badge tone="free">safety copy</Badge> : "backup",
    width: 120,
  },
  { title: "Size", cell: ({ size }) => formatSize(Number(size)), align: "end" },
];

function summaryOf(status: EtcdBackupStatusSpec | undefined, interval: string): string {
  if (status?.status === Status.Running) return "backup in progress";
  if (interval) return `every ${interval}`;
  const seconds = Number(status?.defaultInterval?.seconds ?? 0);
  return seconds > 0
    ? `every ${formatDurationField(seconds)}, the server's default`
    : "no schedule";
}

function Backups({ id, view }: { readonly id: string; readonly view: LiveView }) {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const [restoring, restore] = useParam("restore");
  const store = useResources(EtcdBackupStoreStatus).value?.[0]?.spec;
  const status = view(EtcdBackupStatus).get(id)?.spec;
  const schedule = view(Cluster).get(id)?.spec.backupConfiguration;
  const interval = schedule?.enabled
    ? formatDurationField(Number(schedule.interval?.seconds ?? 0))
    : "";
  const backups = [...view(EtcdBackup).values()].map(({ spec }) => spec).sort((a, b) =>
    instantMs(b.createdAt) - instantMs(a.createdAt)
  );
  const isRunning = isRestoring(view(EtcdRecoveryStatus).get(id)?.spec.phase);
  const latest = backups.find(({ isSafetyCopy }) => !isSafetyCopy);
  const [needs, admin] = [clusterOperatorRole(id), { role: "Admin", cluster: id } as const];
  const fault = store?.configurationName === "disabled" ? NO_STORE : store?.configurationError;
  return (
    <div className="stack">
      {fault && (
        <Notice tone="attention" title="Backups are unavailable">
          <Text value={fault} />. <Link to="/backup-store">Open the backup store</Link>
        </Notice>
      )}
      {status?.error && (
        <Notice tone="attention" title="The last backup failed">
          <Text value={fault ? "See the error above." : status.error} />
        </Notice>
      )}
      <Card
        title="etcd backups"
        help="clusters/etcd-backups"
        buttons={3}
        summary={summaryOf(status, interval)}
        actions={[
          { label: "Back up now", kind: "primary", needs, run: () => propose(backupRequest(id)) },
          {
            label: "Schedule",
            needs,
            run: () => setDialog("schedule"),
          },
          {
            label: "Restore",
            needs: admin,
            disabled: backups.length === 0
              ? "There is no backup"
              : latest === undefined && "There are only safety copies: choose one in the list",
            run: () => restore(latest?.snapshot ?? ""),
          },
        ]}
      >
        {backups.length === 0
          ? (
            <p className="muted">
              No backups yet. Without a backup, the cluster cannot be restored if its control planes
              are lost.
            </p>
          )
          : (
            <Table
              label="Backups"
              rows={backups}
              idOf={({ snapshot }) => snapshot}
              onOpen={({ snapshot }) => restore(snapshot)}
              columns={COLUMNS}
            />
          )}
        <LastRestore id={id} />
      </Card>
      <Card
        title="Lost quorum"
        actions={[{ label: "Recover", needs: admin, run: () => setDialog("recover") }]}
      >
        <p className="muted">
          When most control planes are lost and etcd has no quorum, etcd can be rebuilt from a
          remaining member, without a backup.
        </p>
      </Card>
      {dialog === "schedule" && (
        <ScheduleDialog
          id={id}
          interval={interval}
          onClose={() => setDialog("")}
        />
      )}
      {dialog === "recover" && (
        <RestoreDialog
          id={id}
          snapshot=""
          backups={[]}
          isRunning={isRunning}
          onClose={() => setDialog("")}
        />
      )}
      {restoring !== "" && (
        <RestoreDialog
          id={id}
          snapshot={restoring}
          backups={backups}
          isRunning={isRunning}
          onClose={() => restore("")}
        />
      )}
    </div>
  );
}

function ScheduleDialog(
  { id, interval, onClose }: { id: string; interval: string; onClose: () => void },
) {
  const [opened] = useState({ interval });
  const [text, setText] = useState(interval);
  const { ms, error } = parseDurationField(text);
  const plan = async (api: Api): Promise<Plan> => {
    const stored = await getCluster(api, id);
    const { $typeName: _, ...spec } = stored.spec;
    const backupConfiguration = ms === 0 ? {} : { enabled: true, interval: durationFromMs(ms) };
    return {
      steps: [update(Cluster, stored, { spec: { ...spec, backupConfiguration } })],
      problems: describeConflicts(mergeEdits(opened, { interval: text }, { interval })),
    };
  };
  return (
    <FormDialog
      title="Schedule backups"
      onClose={onClose}
      needs={clusterOperatorRole(id)}
      disabled={error || text === opened.interval && "No changes to apply"}
      proposal={() => ({ title: `Schedule the backups of ${id}`, plan })}
    >
      <TextField
        label="Interval"
        value={text}
        onChange={setText}
        error={error}
        hint="For example 1h or 24h. Leave empty for the server's default, or for none if it has no default."
      />
    </FormDialog>
  );
}
