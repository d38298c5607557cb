// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Manifests tab: the manifest groups of a cluster, with their state and an editor. @module */

import { useState } from "react";
import { wordsOf } from "../../../lib/base/words.ts";
import {
  ClusterKubernetesManifestsStatusSpec_GroupStatus_Phase as Phase,
  KubernetesManifestGroupSpec_Mode as Mode,
} from "../../../proto/gen/omni/specs_pb.ts";
import type { KubernetesManifestGroupStatusSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  ClusterKubernetesManifestsStatus,
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_DRY_RUN, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { checkManifests } from "../../../resources/templates/content_checks.ts";
import { Editor } from "../../core/editor/editor.tsx";
import { useExisting, useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Checkbox, Form, Select, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { creation, removal, update } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { visible } from "../../core/text/safe.ts";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { ManagerNotice } from "../git_sources/manager_notice.tsx";
import { useFields } from "../parts/fields.ts";
import { parseItemName } from "./item_metadata.ts";
import { withSecretList } from "../../../resources/config/secret_list.ts";

const MODES = [
  { value: String(Mode.FULL), label: "Keep in sync" },
  { value: String(Mode.ONE_TIME), label: "Apply once" },
];

interface DialogProps {
  readonly cluster: string;
  /** The group as it was when the dialog opened; undefined for a new group. */
  readonly stored: ManifestGroup | undefined;
  onClose(): void;
}

function GroupDialog({ cluster, stored, onClose }: DialogProps) {
  const propose = usePropose();
  const [{ typed, mode, data, dryRun }, bind] = useFields({
    typed: "",
    mode: String(stored?.spec.mode ?? Mode.FULL),
    data: stored?.spec.data ?? "",
    dryRun: stored !== undefined && isDryRun(stored),
  });
  const { id, name } = parseItemName(cluster, typed);
  const preview = () => {
    const given: Readonly<Record<string, string>> = stored?.metadata.annotations ?? { name };
    const { [ANNOTATION_DRY_RUN]: _, ...others } = given;
    const content = {
      spec: { data, mode: Number(mode) },
      annotations: {
        ...withSecretList(others, stored?.spec.data ?? "", data),
        ...dryRun && { [ANNOTATION_DRY_RUN]: "" },
      },
    };
    const step = stored
      ? update(KubernetesManifestGroup, stored, content)
      : creation(KubernetesManifestGroup, id, { ...content, labels: { [LABEL_CLUSTER]: cluster } });
    propose({
      title: `${stored ? "Change" : "Create"} manifest group ${step.id}`,
      plan: () => ({ steps: [step] }),
      onDone: onClose,
    });
  };
  return (
    <Dialog
      title={stored ? `Edit ${stored.metadata.id}` : "New manifest group"}
      onClose={onClose}
      wide
    >
      <Form
        onSubmit={preview}
        needs={clusterOperatorRole(cluster)}
        disabled={!stored && typed.trim() === "" && "Give the group a name" ||
          data.trim() === "" && "The manifests are empty"}
      >
        {stored && <ManagerNotice metadata={stored.metadata} />}
        <div className="fields">
          {!stored && <TextField label="Name" {...bind("typed")} hint={typed && `ID: ${id}`} />}
          <Select
            label="Mode"
            options={MODES}
            {...bind("mode")}
            hint={Number(mode) === Mode.FULL
              ? "Objects that leave the group are deleted."
              : "Existing objects are never changed."}
          />
        </div>
        <Editor
          label="Manifests"
          {...bind("data")}
          check={(text) => text.trim() === "" ? [] : checkManifests(text)}
          placeholder="# Kubernetes objects, such as the output of helm template"
        />
        <Checkbox
          label="Dry run"
          hint="Shows the differences, and applies nothing."
          {...bind("dryRun")}
        />
      </Form>
    </Dialog>
  );
}

interface GroupProps {
  readonly group: ManifestGroup;
  readonly phase: Phase | undefined;
  readonly status: KubernetesManifestGroupStatusSpec | undefined;
  onEdit(): void;
}

function Group({ group, phase = Phase.PENDING, status, onEdit }: GroupProps) {
  const propose = usePropose();
  const { metadata, metadata: { id }, spec } = group;
  const { objects = [], error = "" } = status ?? {};
  const errors = [
    ...error ? [error] : [],
    ...objects.flatMap(({ kind, name, error }) => error ? `${kind} ${name}: ${error}` : []),
  ];
  const diff = objects.flatMap(({ kind, name, diff }) =>
    diff ? `# ${kind} ${name}\n${diff.replace(/^--- .*\n\+\+\+ .*\n/, "")}` : []
  ).join("\n");
  const needs = clusterOperatorRole(metadata.labels[LABEL_CLUSTER] ?? "");
  const disabled = metadata.phase !== "running" && "The group is being deleted";
  const remove = () =>
    propose({
      title: `Delete manifest group ${id}`,
      verb: "Delete",
      plan: async (api) => ({
        steps: [
          removal(KubernetesManifestGroup, await api.find(KubernetesManifestGroup, id) ?? group),
        ],
      }),
    });
  const details = [
    MODES.find(({ value }) => Number(value) === spec.mode)?.label,
    status && count(objects.length, "object"),
  ];
  return (
    <li>
      <div role="group" aria-label={visible(id)} className="stack tight">
        <div className="row">
          <strong>
            <Text value={id} />
          </strong>
          {errors.length > 0
            ? <Badge tone="attention">failing</Badge>
            : isDryRun(group)
            ? <Badge tone="offline">dry run</Badge>
            : (
              <Badge tone={phase === Phase.APPLIED ? "running" : "changing"}>
                {wordsOf(Phase[phase])}
              </Badge>
            )}
          <span className="muted">{details.filter(Boolean).join(" · ")}</span>
          <span className="grow" />
          <div className="row">
            <Button
              label="Edit"
              needs={needs}
              disabled={disabled || spec.compressedData.length > 0 &&
                  "The group is compressed, and the server cannot decompress it"}
              run={onEdit}
            />
            <Button label="Delete" needs={needs} disabled={disabled} run={remove} />
          </div>
        </div>
        {errors.length > 0 && (
          <Notice tone="attention">
            <MessageList of={errors} />
          </Notice>
        )}
        {diff !== "" && <Diff unified={diff} label={`Dry run of ${id}`} />}
      </div>
    </li>
  );
}

/** Renders the Manifests tab. */
export function ManifestsTab({ id }: { readonly id: string }) {
  const labels = { [LABEL_CLUSTER]: id };
  const groups = useResources(KubernetesManifestGroup, { labels });
  const statuses = useResources(KubernetesManifestGroupStatus, { labels }).value;
  const phases = useExisting(ClusterKubernetesManifestsStatus, id).value?.spec.groups;
  const [edited, edit] = useState<{ stored: ManifestGroup | undefined }>();
  const create: Action = {
    label: "New manifest group",
    needs: clusterOperatorRole(id),
    run: () => edit({ stored: undefined }),
  };
  return (
    <>
      <Load
        of={groups}
        what="manifest groups"
        needs="Operator"
        empty={
          <Empty
            icon="code"
            title="No manifest group yet"
            action={create}
            help="clusters/manifests"
          >
            The server applies the Kubernetes objects of a group to the cluster, for example a CNI.
          </Empty>
        }
      >
        {(all) => (
          <Card title="Manifest groups" actions={[create]} help="clusters/manifests">
            <ul className="list">
              {all.map((group) => (
                <Group
                  key={group.metadata.id}
                  group={group}
                  phase={phases?.[group.metadata.id]?.phase}
                  status={statuses?.find(({ metadata }) => metadata.id === group.metadata.id)?.spec}
                  onEdit={() => edit({ stored: group })}
                />
              ))}
            </ul>
          </Card>
        )}
      </Load>
      {edited && <GroupDialog cluster={id} {...edited} onClose={() => edit(undefined)} />}
    </>
  );
}
