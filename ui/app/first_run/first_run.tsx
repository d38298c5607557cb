// SPDX-License-Identifier: AGPL-3.0-or-later

/** The checklist that leads from an empty server to `kubectl`, following the live state. @module */

import type { ReactNode } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { JoinTokenStatus } from "../../../resources/link/join_token.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { useRefusals } from "../../core/machines/no_machines.tsx";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Code, Link, shown } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { BootMedia } from "../add/boot_media.tsx";
import { useClusterDownloads } from "../cluster/downloads.ts";
import { formatHealthyCount } from "../cluster/health.ts";
import { StepMark } from "../progress/step_mark.tsx";
import "./first_run.css";

const MAX_REFUSALS = 3;

interface FirstRunProps {
  readonly rows: readonly MachineRow[];
  onDismiss(): void;
}

/** Renders the checklist. */
export function FirstRun({ rows, onDismiss }: FirstRunProps) {
  const statuses = useResources(ClusterStatus, { limit: 1 });
  const cluster = statuses.value?.[0];
  const connected = rows.filter(({ isConnected }) => isConnected);
  const done = cluster?.spec.kubernetesAPIReady
    ? 3
    : cluster !== undefined || connected.length > 0
    ? 2
    : 0;
  const item = (number: number, isCurrent: boolean) => ({
    number,
    state: number <= done ? "done" as const : isCurrent ? "active" as const : "pending" as const,
  });
  return (
    <Card
      title="Get started"
      summary={`${done} of 4 steps done`}
      help="start/first-cluster"
      actions={[{ label: "Dismiss", kind: "quiet", run: onDismiss }]}
    >
      <ol className="checklist">
        <Item
          {...item(1, true)}
          title="Get a boot image"
          text={done === 0
            ? "The image has this server's address and a join token."
            : <Link to="/add">Get an image for more machines</Link>}
        >
          {done === 0 && <ImageStep />}
        </Item>
        <Item
          {...item(2, false)}
          title="Boot your machines"
          text={connected.length === 0
            ? "No machine has connected yet."
            : `${count(connected.length, "machine")} connected: ${
              formatList(connected.map(({ name }) => name))
            }`}
        >
          {done === 0 && <BootStep />}
        </Item>
        <Item {...item(3, done === 2)} title="Create a cluster" text={describeCluster(cluster)}>
          {done === 2 && statuses.status !== "loading" && <ClusterStep id={cluster?.metadata.id} />}
        </Item>
        <Item
          {...item(4, done === 3)}
          title="Connect with kubectl"
          text="kubectl reaches the cluster through this server, with your permissions."
        >
          {done === 3 && cluster && <KubectlStep id={cluster.metadata.id} onDone={onDismiss} />}
        </Item>
      </ol>
    </Card>
  );
}

function describeCluster(status: Resource<typeof ClusterStatus> | undefined): string {
  if (status === undefined) {
    return "One machine is enough to try it. Use three control planes for high availability.";
  }
  const { metadata: { id }, spec: { kubernetesAPIReady, machines } } = status;
  const ready = `${formatHealthyCount(machines)} machines are ready`;
  return `${id} is ${kubernetesAPIReady ? "running" : "starting"}: ${ready}.`;
}

function Item({ number, state, title, text, children }: {
  number: number;
  state: "done" | "active" | "pending";
  title: string;
  text: ReactNode;
  children?: ReactNode;
}) {
  return (
    <li data-state={state} aria-current={state === "active" ? "step" : undefined}>
      <StepMark state={state} number={number} />
      <div className="stack tight">
        <div>
          <strong>{title}</strong> {state === "done" && <span className="unseen">(done)</span>}
          <p className="muted">{shown(text)}</p>
        </div>
        {children}
      </div>
    </li>
  );
}

function ImageStep() {
  return (
    <>
      <Load of={useResources(JoinTokenStatus)} what="join tokens" needs="Operator">
        {(tokens) => <BootMedia tokens={tokens} isBrief />}
      </Load>
      <p className="muted">
        <Link to="/add">More options</Link>: system extensions, Secure Boot, kernel arguments and
        providers. If you already run Talos, <Link to="/adopt">adopt your cluster</Link>.
      </p>
    </>
  );
}

function BootStep() {
  return (
    <>
      <p className="muted">
        A machine appears here a few seconds after it boots, also from behind NAT. Its disk stays
        unchanged until it joins a cluster.{" "}
        <Link to="/add?help=1">Troubleshoot a missing machine</Link>
      </p>
      {useRefusals().slice(0, MAX_REFUSALS).map(({ who, reason }) => (
        <Notice key={reason} tone="attention" title={who}>{reason}</Notice>
      ))}
    </>
  );
}

function ClusterStep({ id }: { id: string | undefined }) {
  const { navigate } = useHost();
  if (id !== undefined) {
    return (
      <Button
        kind="primary"
        label="View progress"
        run={() => navigate(path`/clusters/${id}`)}
      />
    );
  }
  return <Button kind="primary" label="Create a cluster" run={() => navigate("/new-cluster")} />;
}

function KubectlStep({ id, onDone }: { id: string; onDone(): void }) {
  const { kubeconfig } = useClusterDownloads(id);
  const hasAccounts = usePermissions().identity !== "anonymous";
  const commands = hasAccounts
    ? [ctl("login", location.origin), ctl("kubeconfig", id)]
    : [ctl("kubeconfig", id, "--endpoint", location.origin)];
  return (
    <>
      <Code label="Commands for kubectl" text={[...commands, "kubectl get nodes"].join("\n")} />
      <p className="muted">
        {hasAccounts
          ? "These commands need the batuta executable, and no kubectl plugin. With a self-signed certificate, add the --fingerprint from the server's log to the login. A downloaded kubeconfig works only with the plugin oidc-login (kubelogin)."
          : "Or download a kubeconfig. This server has no accounts, so the file contains a token: keep it secret."}
        {" "}
        <HelpLink to="access/kubectl">About kubeconfigs</HelpLink>
      </p>
      <div className="row">
        <Button kind="primary" label="Finish" run={onDone} />
        <Button {...kubeconfig} kind={undefined} />
      </div>
    </>
  );
}
