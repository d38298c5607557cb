// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The "Adopt a cluster" page. An adoption calls the nodes from the user's computer, so the page
 * builds the command, and then follows the import on the server.
 *
 * @module
 */

import { useState } from "react";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { path } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Checkbox, TextField } from "../../core/parts/form.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Code, Link } from "../../core/parts/text.tsx";
import { ctl } from "../../core/text/safe.ts";
import { ImportCard } from "./import_card.tsx";

function CommandCard() {
  const [file, setFile] = useState("");
  const [name, setName] = useState("");
  const [nodes, setNodes] = useState("");
  const [usesGrpc, setUsesGrpc] = useState(false);
  const addresses = nodes.split(/[\s,;]+/).filter(Boolean).join();
  const options = [
    ...name.trim() ? ["--name", name.trim()] : [],
    ...addresses ? ["--nodes", addresses] : [],
    ...usesGrpc ? ["--grpc-tunnel"] : [],
  ];
  const command = (...flags: string[]) =>
    ctl("cluster", "adopt", "--talosconfig", file.trim() || "talosconfig", ...options, ...flags)
      // A shell does not expand a quoted tilde.
      .replace("--talosconfig '~/", "--talosconfig ~/'");
  return (
    <Card title="Run the adoption on your computer">
      <div className="fields">
        <TextField
          label="Talosconfig file"
          placeholder="talosconfig"
          value={file}
          onChange={setFile}
          hint="It stays on your computer."
        />
        <TextField label="Cluster name" placeholder="As in Talos" value={name} onChange={setName} />
        <TextField
          label="Node addresses"
          placeholder="Found automatically"
          value={nodes}
          onChange={setNodes}
          hint="List all nodes, or none."
        />
      </div>
      <Checkbox
        label="The nodes cannot reach this server over UDP"
        value={usesGrpc}
        onChange={setUsesGrpc}
      />
      <h3>1. Look at the plan. This changes nothing.</h3>
      <Code label="Dry run command" text={command("--dry-run")} />
      <h3>2. Connect the nodes. The cluster stays locked.</h3>
      <Code label="Adoption command" text={command("--keep-locked")} />
      <h3>3. Review the import on this page, and unlock the cluster.</h3>
    </Card>
  );
}

function Requirements() {
  return (
    <Card title="Before you start">
      <ul className="sentences">
        <li>
          You need a talosconfig with the role os:admin, and batuta ctl{" "}
          <HelpLink to="access/users-and-sso">logged in</HelpLink> to this server.
        </li>
        <li>Your computer must reach port 50000 of the nodes, and the nodes this server.</li>
        <li>All nodes must run the same versions, which this server must offer.</li>
        <li>
          <HelpLink to="clusters/adopt#before-you-start">Stop the tool</HelpLink>{" "}
          that configures the nodes today. Do not destroy its resources.
        </li>
      </ul>
    </Card>
  );
}

/** Renders the "Adopt a cluster" page. */
export function AdoptScreen() {
  const remote = useResources(Cluster);
  const imported = new Set(useResources(ClusterImportStatus).value?.map((one) => one.metadata.id));
  const { open = [], ended = [] } = Object.groupBy(
    remote.value ?? [],
    ({ metadata }) =>
      isImporting(metadata) ? "open" : imported.has(metadata.id) ? "ended" : "other",
  );
  const none = (
    <Empty icon="cluster" title="No import in progress">
      The cluster appears here as soon as the command has stored it.
    </Empty>
  );
  const adopted = ended.length > 0 && (
    <Card title="Adopted clusters">
      <ul className="list">
        {ended.map(({ metadata: { id } }) => (
          <li key={id}>
            <Link to={path`/clusters/${id}`}>{id}</Link>
          </li>
        ))}
      </ul>
    </Card>
  );
  return (
    <Page
      title="Adopt a cluster"
      summary="Manage a running Talos cluster here, without a reboot or a reinstall"
      crumbs={[{ label: "Clusters", to: "/clusters" }]}
      help="clusters/adopt"
    >
      {open.map((cluster) => <ImportCard key={cluster.metadata.id} cluster={cluster} />)}
      <Columns
        aside={
          <>
            <Requirements />
            {adopted}
          </>
        }
      >
        <CommandCard />
        <Load of={remote} what="imports" empty={none}>{() => open.length === 0 && none}</Load>
      </Columns>
    </Page>
  );
}
