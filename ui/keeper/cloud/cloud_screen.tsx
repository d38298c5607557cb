// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists, creates and deletes providers (cloud accounts) and profiles (machine templates). @module */

import { type ReactNode, useState } from "react";
import { path, useParam } from "../../core/hooks/shell.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Facts, Page, Panel } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Code } from "../../core/parts/text.tsx";
import type { Profile, Provider } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { Fetched, PagedTable } from "../parts/fetched.tsx";
import { RequestDialog } from "../parts/submit.tsx";
import { Values, When } from "../parts/values.tsx";
import { CreateProfile, CreateProvider } from "./create_dialogs.tsx";

const PROVIDERS: readonly Column<Provider>[] = [
  { title: "Name", grow: 2, cell: ({ name }) => name },
  { title: "Type", width: 80, cell: ({ type }) => type },
  { title: "Region", width: 100, isSpare: true, cell: ({ region }) => region },
  { title: "Created", width: 100, isSpare: true, cell: (row) => <When time={row.created_at} /> },
];
const PROFILES: readonly Column<Profile>[] = [
  { title: "Name", grow: 2, cell: ({ name }) => name },
  { title: "Provider", width: 100, cell: ({ provider }) => provider },
  { title: "Created", width: 100, isSpare: true, cell: (row) => <When time={row.created_at} /> },
];

export function CloudScreen() {
  const denial = useDenial();
  const [dialog, setDialog] = useState<"provider" | "profile">();
  // Such as "provider/aws-prod".
  const [opened, setOpened] = useParam("open");
  const [kind, name = ""] = opened.split("/");
  const create = (kind: "provider" | "profile") => [{
    label: `Create ${kind}`,
    disabled: denial(`${kind}.create`),
    run: () => setDialog(kind),
  }];
  const details = { key: opened, name, onClose: () => setOpened("") };
  return (
    <Page
      title="Cloud"
      summary="Accounts and machine templates for scenarios that create machines"
      help="soul-stack/plugins#create-machines-with-a-cloud-driver"
      panel={kind === "provider"
        ? <Details {...details} kind={kind} show={showProvider} />
        : kind === "profile" && <Details {...details} kind={kind} show={showProfile} />}
    >
      <Card title="Providers" actions={create("provider")} flush>
        <PagedTable<Provider>
          path="/providers"
          label="Providers"
          columns={PROVIDERS}
          idOf={({ name }) => name}
          onOpen={({ name }) => setOpened(`provider/${name}`)}
          pageSize={12}
          empty={<Empty title="No providers yet">A provider is a cloud account.</Empty>}
        />
      </Card>
      <Card title="Profiles" actions={create("profile")} flush>
        <PagedTable<Profile>
          path="/profiles"
          label="Profiles"
          columns={PROFILES}
          idOf={({ name }) => name}
          onOpen={({ name }) => setOpened(`profile/${name}`)}
          pageSize={12}
          empty={<Empty title="No profiles yet">A profile describes the machines to create.</Empty>}
        />
      </Card>
      {dialog === "provider" && <CreateProvider onClose={() => setDialog(undefined)} />}
      {dialog === "profile" && <CreateProfile onClose={() => setDialog(undefined)} />}
    </Page>
  );
}

function showProvider({ type, region, fqdn_suffix, credentials_ref }: Provider): ReactNode {
  return (
    <Facts
      items={[["Type", type], ["Region", region], ["FQDN suffix", fqdn_suffix], [
        "Credentials",
        credentials_ref,
      ]]}
    />
  );
}

function showProfile({ provider, params, cloud_init }: Profile): ReactNode {
  return (
    <>
      <Facts items={[["Provider", provider]]} />
      <Values value={params} label="Parameters" none="No parameters." />
      {cloud_init && <Code label="cloud-init" text={cloud_init} />}
    </>
  );
}

function Details<T>({ kind, name, show, onClose }: {
  kind: "provider" | "profile";
  name: string;
  show(item: T): ReactNode;
  onClose(): void;
}) {
  const route = `/${kind}s${path`/${name}`}`;
  const [remote, denial] = [useQuery<T>(route), useDenial()];
  const [isDeleting, setDeleting] = useState(false);
  return (
    <Panel title={name} onClose={onClose}>
      <Fetched of={remote} what={`this ${kind}`}>{show}</Fetched>
      <Button
        label={`Delete ${kind}`}
        kind="danger"
        disabled={denial(`${kind}.delete`)}
        run={() => setDeleting(true)}
      />
      {isDeleting && (
        <RequestDialog
          title={`Delete ${name}?`}
          submit="Delete"
          isDestructive
          request={(client) => client.send("DELETE", route).then(onClose)}
          onClose={() => setDeleting(false)}
        >
          <p>
            Its machines keep running, but scenarios that name this {kind} fail.
            {kind === "provider" && " Credentials that the Keeper stored for it are deleted."}
          </p>
        </RequestDialog>
      )}
    </Panel>
  );
}
