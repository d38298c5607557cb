// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the open journal entries of an incarnation or of pushes, and closes them. @module */

import { useState } from "react";
import { useShell } from "../../core/hooks/shell.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { TextField } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { withQuery } from "../api/client.ts";
import type { Listing } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { Fetched, Pager } from "./fetched.tsx";
import { RequestDialog } from "./submit.tsx";

interface JournalEntry {
  readonly id: string;
  readonly sid: string;
  readonly kind: keyof typeof KINDS;
  readonly status: keyof typeof STATUSES;
  readonly host_unfinished: boolean;
  readonly scenario: string;
  readonly task: string;
  readonly subjects: readonly string[];
  /** Set for the entry of a push. */
  readonly destiny?: string;
}

const KINDS = {
  onchanges: "Triggered task",
  always: "Cleanup (always)",
  serial: "Rolling update",
  batch: "Run in batches",
  role: "Ansible role",
};
const STATUSES = { due: "not started", begun: "interrupted", failed: "failed" };
const PAGE_SIZE = 20;
const MAX_SUBJECTS = 5;

/** Renders nothing while the journal is empty. */
export function JournalCard({ title, route, sid, closeDenial }: {
  title: string;
  route: string;
  sid?: string;
  closeDenial: string | undefined;
}) {
  const [offset, setOffset] = useState(0);
  const [closing, setClosing] = useState<JournalEntry>();
  const page = useQuery<Listing<JournalEntry>>(withQuery(route, { sid, offset, limit: PAGE_SIZE }));
  if (page.value?.total === 0 || page.status === "loading") return null;
  return (
    <Card title={title} summary="Work that runs have left open">
      <Fetched of={page} what="the journal">
        {({ items, total }) => (
          <>
            {[...new Set(items.map(({ sid }) => sid))].map((host) => (
              <HostEntries
                key={host}
                sid={host}
                entries={items.filter(({ sid }) => sid === host)}
                closeDenial={closeDenial}
                onClose={setClosing}
              />
            ))}
            <Pager offset={offset} limit={PAGE_SIZE} total={total} onChange={setOffset} />
          </>
        )}
      </Fetched>
      {closing && (
        <CloseDialog
          route={route}
          entry={closing}
          onClose={() => setClosing(undefined)}
        />
      )}
    </Card>
  );
}

function HostEntries({ sid, entries, closeDenial, onClose }: {
  sid: string;
  entries: readonly JournalEntry[];
  closeDenial: string | undefined;
  onClose(entry: JournalEntry): void;
}) {
  return (
    <div className="stack tight" role="group" aria-label={sid}>
      <span className="row">
        <strong>
          <Text value={sid} />
        </strong>
        {entries.some((entry) => entry.host_unfinished) && (
          <span className="muted">Unfinished: a rolling run must repair this host first</span>
        )}
      </span>
      {entries.map((entry, index) => (
        <div key={index} className="journal-entry">
          <EntryText entry={entry} />
          <Button label="Close entry" disabled={closeDenial} run={() => onClose(entry)} />
        </div>
      ))}
    </div>
  );
}

function EntryText(
  { entry: { id, kind, status, scenario, task, subjects } }: { entry: JournalEntry },
) {
  const more = subjects.length - MAX_SUBJECTS;
  return (
    <div className="journal-text">
      <Text value={task} />
      <span className="muted">
        <Text value={`${KINDS[kind]} of ${scenario}, ${STATUSES[status]}; entry ${id}`} />
      </span>
      {subjects.slice(0, MAX_SUBJECTS).map((text, index) => (
        <code key={index}>
          <Text value={text} />
        </code>
      ))}
      {more > 0 && <span className="muted">{`and ${more} more`}</span>}
    </div>
  );
}

function CloseDialog(
  { route, entry, onClose }: { route: string; entry: JournalEntry; onClose(): void },
) {
  const { message } = useShell();
  const [reason, setReason] = useState("");
  const { id, sid, destiny } = entry;
  return (
    <RequestDialog
      title={`Close the entry on ${sid}`}
      submit="Close entry"
      isDestructive
      onClose={onClose}
      request={async (client) => {
        await client.send("POST", `${route}/close`, { sid, ids: [id], destiny, reason });
        message.set({ text: `Closed entry ${id} on ${sid}` });
      }}
    >
      <EntryText entry={entry} />
      <p>
        Nothing is run, and no later run finishes this work. Other hosts keep their entries.
        {entry.host_unfinished &&
          " Rolling runs will stop other hosts again, so check first that this host is in service."}
      </p>
      <TextField
        label="Reason"
        hint="Recorded in the audit log"
        required
        value={reason}
        onChange={setReason}
      />
    </RequestDialog>
  );
}
