// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Create cluster" page: a form that edits a cluster template, and then creates it. @module */

import { useMemo, useState } from "react";
import { newestFirst } from "../../../resources/talos/default_versions.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Checkbox, Select, TextField } from "../../core/parts/form.tsx";
import { Empty, Load, onDemand } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { count } from "../../core/text/format.ts";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { EvenQuorumNotice } from "../cluster/set_fields.tsx";
import { TemplateText } from "../templates/template_text.tsx";
import {
  type ClusterDraft,
  documentsOf,
  type DraftProps,
  EMPTY_DRAFT,
  fieldErrorsOf,
  sizeOf,
  type Versions,
  withCluster,
} from "./cluster_draft.ts";
import { clusterCreation } from "./creation_proposal.ts";
import { manifestListOf, patchListsOf } from "./draft_items.ts";
import { ImportDialog } from "./import_dialog.tsx";
import { type Editing, ItemDialog, ManifestsCard, PatchesCard } from "./item_cards.tsx";
import { MachineTable } from "./machine_table.tsx";
import { DataCard, ExtensionsCard, LabelsField, NetworkCard } from "./option_cards.tsx";
import { SetRows, withNewWorkers } from "./set_rows.tsx";
import { hiddenFieldsOf } from "./template_import.ts";
import { kubernetesOf, minorOf, type Offers, versionsOf } from "./versions.ts";
import "./new_cluster.css";

const ClassDialog = onDemand(async () => (await import("../classes/class_dialog.tsx")).ClassDialog);

interface FormProps extends DraftProps {
  readonly offers: Offers;
  readonly versions: Versions;
  /** Why the form does not describe a template yet. */
  readonly incomplete: string | undefined;
  nameOf(machine: string): string;
}

/** The form outlives a visit to another page. It is not stored, because patches have secrets. */
let lastDraft = EMPTY_DRAFT;

/** Renders the "Create cluster" page. */
export function NewClusterScreen() {
  const { navigate } = useHost();
  const [draft, setDraft] = useState(lastDraft);
  const onChange = (next: ClusterDraft) => setDraft(lastDraft = next);
  const [dialog, setDialog] = useParam("dialog");
  const remote = useResources(OfferedTalosVersion);
  const [offers = [], fleet] = [remote.value, useFleet().value];
  const nameOf = useMemo(() => {
    const names = new Map(fleet?.map(({ id, name }) => [id, name]));
    return (id: string) => names.get(id) ?? id;
  }, [fleet]);
  const versions = versionsOf(draft, offers, fleet ?? []);
  const name = draft.cluster.name?.trim() ?? "";
  const error = Object.values(fieldErrorsOf(draft)).find(Boolean);
  const disabled = error ?? (name === "" && "Enter the cluster's name first");
  const text = () => writeTemplate(documentsOf(draft, versions));
  const close = () => setDialog("");
  const actions: Action[] = [
    { label: "Import template", run: () => setDialog("import") },
    { label: "Export template", disabled, run: () => setDialog("export") },
    { label: "Edit as template", disabled, run: () => setDialog("edit") },
    { label: "Clear the form", run: () => onChange(EMPTY_DRAFT) },
    { label: "Adopt a running cluster", run: () => navigate("/adopt") },
  ];
  const none = (
    <Empty title="No Talos versions are configured">
      Add a version to talosVersions in the server configuration.
    </Empty>
  );
  return (
    <Page
      title="Create cluster"
      summary="Enter a name and choose a control plane. Everything else is optional."
      crumbs={[{ label: "Clusters", to: "/clusters" }]}
      actions={actions}
      help="clusters/create"
    >
      <Load of={remote} what="versions" empty={none}>
        {() => (
          <ClusterForm
            {...{ draft, onChange, offers, versions, nameOf }}
            incomplete={error}
          />
        )}
      </Load>
      {dialog === "export" && !disabled && (
        <Dialog title={`Template of ${name}`} onClose={close} wide>
          <TemplateText name={name} text={text()} />
        </Dialog>
      )}
      {(dialog === "import" || dialog === "edit" && !disabled) && (
        <ImportDialog
          initial={dialog === "edit" ? text() : ""}
          minorOf={(version) => minorOf(offers, version)}
          onImport={(imported) => {
            onChange(imported);
            close();
          }}
          onClose={close}
        />
      )}
    </Page>
  );
}

/** Includes the chosen version of an imported template, so that it is never replaced silently. */
function optionsOf(offered: readonly string[], chosen: string) {
  const unknown = offered.includes(chosen) || chosen === "" ? [] : [chosen];
  return [...unknown.map((value) => ({ value, label: `${value} (not offered)` })), ...offered];
}

function GeneralCard({ draft, onChange, offers, versions: { talos, kubernetes } }: FormProps) {
  const setVersions = (talos: string, version: string | undefined) =>
    onChange(withCluster(draft, {
      talos: { version: talos },
      kubernetes: { ...draft.cluster.kubernetes, version },
    }));
  return (
    <Card title="Cluster">
      <div className="fields">
        <TextField
          label="Name"
          required
          value={draft.cluster.name ?? ""}
          onChange={(name) => onChange(withCluster(draft, { name }))}
          hint="Letters, digits, - and _"
        />
        <Select
          label="Talos"
          value={talos}
          options={optionsOf(newestFirst(offers.map(({ metadata }) => metadata.id)), talos)}
          onChange={(next) =>
            setVersions(next, kubernetesOf(offers, next).find((each) => each === kubernetes))}
        />
        <Select
          label="Kubernetes"
          value={kubernetes}
          options={optionsOf(kubernetesOf(offers, talos), kubernetes)}
          onChange={(next) => setVersions(talos, next)}
        />
        <LabelsField draft={draft} onChange={onChange} />
      </div>
    </Card>
  );
}

function MachinesCard({ onNewClass, ...props }: DraftProps & { onNewClass(): void }) {
  const { draft, onChange } = props;
  const actions: Action[] = [
    { label: "Add a worker set", run: () => onChange(withNewWorkers(draft)) },
    { label: "New machine class", needs: "Operator", run: onNewClass },
  ];
  return (
    <Card
      title="Machines"
      summary="one control plane for testing, three for high availability"
      actions={actions}
    >
      {draft.sets.some(({ machineClass }) => !machineClass) && <MachineTable {...props} />}
      <div className="set-rows">
        <SetRows {...props} />
      </div>
      <EvenQuorumNotice size={sizeOf(draft, "ControlPlane")} />
      <Checkbox
        label="Run workloads on control planes"
        value={draft.network.schedulesOnControlPlanes}
        onChange={(schedulesOnControlPlanes) =>
          onChange({ ...draft, network: { ...draft.network, schedulesOnControlPlanes } })}
      />
    </Card>
  );
}

function summaryOf({ draft, versions }: FormProps): string {
  const workers = sizeOf(draft, "Workers");
  return [
    count(sizeOf(draft, "ControlPlane"), "control plane"),
    workers === Infinity ? "a whole class of workers" : count(workers, "worker"),
    `Talos ${versions.talos}`,
    `Kubernetes ${versions.kubernetes}`,
  ].join(" · ");
}

function ClusterForm(props: FormProps) {
  const { draft, onChange, versions, incomplete, nameOf } = props;
  const { navigate } = useHost();
  const propose = usePropose();
  const [editing, onEdit] = useState<Editing>();
  const [isAddingClass, setAddingClass] = useState(false);
  const name = draft.cluster.name?.trim() ?? "";
  const [patches, manifests] = [patchListsOf(draft, nameOf), [manifestListOf(draft)]];
  const hidden = hiddenFieldsOf(draft, nameOf);
  const onDone = () => navigate(path`/clusters/${name}`);
  const onApplied = () => void (lastDraft = EMPTY_DRAFT);
  const preview: Action = { label: "Preview", needs: clusterOperatorRole(name), run() {} };
  return (
    <>
      <form
        className="new-cluster stack"
        onSubmit={(event) => {
          event.preventDefault();
          propose({ ...clusterCreation(draft, versions), onApplied, onDone });
        }}
      >
        {hidden.length > 0 && (
          <Notice title="Also kept from the template">
            <MessageList of={hidden} />
            To change these fields, choose Edit as template.
          </Notice>
        )}
        <GeneralCard {...props} />
        <MachinesCard draft={draft} onChange={onChange} onNewClass={() => setAddingClass(true)} />
        <div className="options">
          <div className="stack">
            <NetworkCard draft={draft} onChange={onChange} />
            <DataCard draft={draft} onChange={onChange} />
          </div>
          <div className="stack">
            <PatchesCard lists={patches} onChange={onChange} onEdit={onEdit} />
            <ManifestsCard lists={manifests} onChange={onChange} onEdit={onEdit} />
            <ExtensionsCard draft={draft} onChange={onChange} talos={versions.talos} />
          </div>
        </div>
        <div className="row submit-bar">
          <span className="grow">
            <Text value={summaryOf(props)} />
          </span>
          <Button submits kind="primary" {...preview} disabled={incomplete} />
        </div>
      </form>
      {editing && (
        <ItemDialog
          {...editing}
          lists={editing.noun === "patch" ? patches : manifests}
          minor={versions.minor}
          onChange={onChange}
          onClose={() => onEdit(undefined)}
        />
      )}
      {isAddingClass && <ClassDialog onClose={() => setAddingClass(false)} />}
    </>
  );
}
