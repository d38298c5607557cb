// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Git sources" page: the list of sources, or the source that the URL names. @module */

import { useEffect, useState } from "react";
import { formatError } from "../../../lib/base/errors.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { NamedList } from "../parts/named_list.tsx";
import { SourceDetails } from "./source_details.tsx";
import { SourceDialog } from "./source_dialog.tsx";
import {
  sourceConfirmation,
  sourceRemoval,
  sourceSuspension,
  syncSource,
} from "./source_proposals.ts";
import { shortCommit, type Source, sourceOf } from "./source_state.ts";

const COLUMNS: readonly Column<Source>[] = [
  { title: "Name", cell: ({ name }) => name, sort: ({ name }) => name },
  { title: "State", cell: ({ tone, word }) => <Badge tone={tone}>{word}</Badge>, width: 170 },
  { title: "Repository", cell: ({ settings }) => settings.url, width: 200, grow: 4, isSpare: true },
  {
    title: "Commit",
    cell: ({ status }) => <Text value={shortCommit(status.appliedCommit)} mono />,
    isSpare: true,
  },
  { title: "Last drift", cell: ({ status }) => <Time ms={status.driftMs} />, isSpare: true },
  { title: "Last write", cell: ({ status }) => <Time ms={status.appliedMs} />, isSpare: true },
];

function useSources(): Remote<Source[]> {
  const listed = useCall((api) => api.client(GitSourceService).list({}), []);
  const watched = [useResources(GitSource).value, useResources(GitSourceStatus).value];
  const versions = watched.map((all) =>
    all?.map(({ metadata }) => [metadata.id, metadata.version])
  );
  useEffect(() => listed.retry(), [versions.join(), listed.value === undefined]);
  return mapRemote(listed, ({ sources }) => sources.map(sourceOf));
}

function SourcePage({ source }: { readonly source: Source }) {
  const { api, message, navigate } = useHost();
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const [isSyncing, setSyncing] = useState(false);
  const { name, suspended, status, tone, word } = source;
  const sync = async () => {
    setSyncing(true);
    const text = await syncSource(api, name)
      .then((info) => `Checked ${name}: ${sourceOf(info).word}`, formatError);
    setSyncing(false);
    message.set({ text });
  };
  const confirm: Action = {
    label: "Review and apply",
    kind: "primary",
    run: () => propose(sourceConfirmation(source)),
  };
  const onDone = () => navigate("/sources");
  const actions: Action[] = [
    ...status.confirmation ? [confirm] : [],
    {
      label: suspended ? "Check now" : "Sync now",
      kind: suspended || status.confirmation ? undefined : "primary",
      disabled: isSyncing && "A sync is running",
      run: sync,
    },
    {
      label: suspended ? "Resume" : "Suspend",
      kind: suspended ? "primary" : undefined,
      run: () => propose(sourceSuspension(source)),
    },
    { label: "Edit", run: () => setDialog("edit") },
    { label: "Remove", kind: "danger", run: () => propose({ ...sourceRemoval(source), onDone }) },
  ];
  const close = () => setDialog("");
  return (
    <Page
      title={name}
      crumbs={[{ label: "Git sources", to: "/sources" }]}
      badge={<Badge tone={tone} pill>{word}</Badge>}
      summary={source.settings.url}
      actions={actions.map((action) => ({ ...action, needs: "Admin" }))}
    >
      <SourceDetails source={source} />
      {dialog === "edit" && <SourceDialog source={source} onClose={close} onDone={close} />}
    </Page>
  );
}

/** Renders the "Git sources" page. */
export function SourcesScreen() {
  const { navigate } = useHost();
  const remote = useSources();
  const [chosen] = useParam("source");
  const [dialog, setDialog] = useParam("dialog");
  const open = (name: string) => navigate(path`/sources?source=${name}`);
  const source = remote.value?.find(({ name }) => name === chosen);
  if (source) return <SourcePage key={chosen} source={source} />;
  const add: Action = {
    label: "Add a git source",
    kind: "primary",
    key: "n",
    needs: "Admin",
    run: () => setDialog("add"),
  };
  const none = (
    <Empty title="No git sources yet" icon="git" action={add} help="clusters/git">
      Keep cluster templates and machine classes in a repository. The server applies every commit,
      and undoes changes that were made by hand.
    </Empty>
  );
  return (
    <Page
      title="Git sources"
      summary="Repositories that the server keeps its clusters in sync with"
      actions={[add]}
      help="clusters/git"
    >
      <NamedList
        of={remote}
        noun="git source"
        title="Sources"
        columns={COLUMNS}
        missing={chosen}
        empty={none}
        needs="Admin"
        onOpen={open}
      />
      {dialog === "add" && <SourceDialog onClose={() => setDialog("")} onDone={open} />}
    </Page>
  );
}
