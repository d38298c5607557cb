// SPDX-License-Identifier: AGPL-3.0-or-later

/** The card with the server's own backups. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  SERVER_BACKUP_ID,
  serverBackupOverdueMs,
  ServerBackupRequest,
  ServerBackupStatus,
} from "../../../resources/backup/server_backup.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { put } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { formatDurationField } from "../cluster/duration_field.ts";
import { newRequestId } from "../cluster/restore_plan.ts";

type Status = Resource<typeof ServerBackupStatus>;

const REQUEST: Proposal = {
  title: "Back up the server",
  verb: "Back up",
  plan: async (api) => ({
    steps: [
      await put(api, ServerBackupRequest, SERVER_BACKUP_ID, { spec: { request: newRequestId() } }),
    ],
    command: ctl("backup", "create", "--server"),
    follow: [],
  }),
};

function badgeOf(status: Status) {
  const { isRunning, error, lastBackupTime, interval } = status.spec;
  if (isRunning) return <Badge tone="changing">running</Badge>;
  if (error) return <Badge tone="attention">failed</Badge>;
  if (Date.now() > serverBackupOverdueMs(status)) return <Badge tone="attention">overdue</Badge>;
  if (interval === undefined) return <Badge tone="attention">no schedule</Badge>;
  return lastBackupTime && <Badge tone="running">verified</Badge>;
}

function Details({ status }: { readonly status: Status }) {
  const { interval, lastBackupTime, size, location, error, warning, isOnStateDisk } = status.spec;
  const schedule = interval
    ? `every ${formatDurationField(Number(interval.seconds))}`
    : "none; set serverBackup.interval";
  return (
    <div className="stack">
      <Facts
        items={[
          ["Status", badgeOf(status)],
          [
            "Last backup",
            lastBackupTime ? <Time key="time" ms={instantMs(lastBackupTime)} /> : "none",
          ],
          ["Size", size > 0n && formatSize(Number(size))],
          ["Schedule", schedule],
          ["Location", location || "none"],
        ]}
      />
      {(error || warning) && (
        <Notice tone="attention">
          <Text value={error || warning} />
        </Notice>
      )}
      {isOnStateDisk && (
        <Notice tone="attention">
          The backups are on the same disk as the state.{" "}
          <Link to="/backup-store">Choose a bucket</Link>
        </Notice>
      )}
    </div>
  );
}

/** Renders the card. */
export function ServerBackups() {
  const propose = usePropose();
  return (
    <Card
      title="Server backups"
      help="operate/server-backup"
      actions={[{ label: "Back up now", needs: "Admin", run: () => propose(REQUEST) }]}
    >
      <Load of={useResources(ServerBackupStatus)} what="the server's backups" needs="Reader">
        {([status]) => status && <Details status={status} />}
      </Load>
    </Card>
  );
}
