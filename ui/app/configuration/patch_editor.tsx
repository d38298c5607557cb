// SPDX-License-Identifier: AGPL-3.0-or-later

/** The config patch editor, shown next to the resulting machine configuration. @module */

import { applyPatch, structuredPatch } from "diff";
import { useCallback, useMemo } from "react";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_DISABLED } from "../../../resources/labels.ts";
import type { Problem } from "../../core/editor/assistance.ts";
import { Editor } from "../../core/editor/editor.tsx";
import { patchAssistance } from "../../core/editor/patch_fields.ts";
import { patchProblems } from "../../../talos/config/patch/problems.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { type Action, Button, useActions } from "../../core/parts/button.tsx";
import { Conflict } from "../../core/parts/diff.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { Section } from "../../core/parts/page.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { creation, update } from "../../core/preview/steps.ts";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { ManagerNotice } from "../git_sources/manager_notice.tsx";
import { lostSecrets } from "./draft_secrets.ts";
import { useDraft } from "./drafts.ts";
import { parseItemName } from "./item_metadata.ts";
import { patchDeletion, patchSwitch } from "./patch_proposals.ts";
import { ResultSection } from "./result.tsx";
import { type ClusterOutline, scopeOf, scopesOf } from "./scopes.ts";
import { withSecretList } from "../../../resources/config/secret_list.ts";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";

interface PatchEditorProps {
  readonly outline: ClusterOutline;
  /** Undefined for a new patch. */
  readonly stored: Resource<typeof ConfigPatch> | undefined;
  /** The patch was deleted while open. Applying the draft creates it again. */
  readonly isGone: boolean;
}

const EXAMPLE = "# For example:\nmachine:\n  nodeLabels:\n    rack: r1";

function problemsOf(text: string, talosVersion: string): Problem[] {
  const lost = lostSecrets(text);
  return lost.length > 0 ? lost : patchProblems(text, talosVersion);
}

/** The editor and the result, as two columns. */
export function PatchEditor({ outline, stored, isGone }: PatchEditorProps) {
  const { metadata: { id: cluster }, spec: { talosVersion } } = outline.cluster;
  const { navigate } = useHost();
  const { attempt } = useActions();
  const propose = usePropose();
  const { draft, hasConflict, edit, rebase, discard } = useDraft(cluster, stored);
  const assistance = useMemo(
    () => patchAssistance(talosMinor(talosVersion) < 0 ? Infinity : talosMinor(talosVersion)),
    [talosVersion],
  );
  const check = useCallback((text: string) => problemsOf(text, talosVersion), [talosVersion]);
  const scopes = scopesOf(outline);
  const scope = stored
    ? scopeOf(stored.metadata.labels, outline.members)
    : scopes.find(({ value }) => value === (draft?.scope ?? scopes[0].value));
  const described = stored?.metadata.annotations.description ?? "";
  const { text = stored?.spec.data ?? "", description = described, id: name = "" } = draft ?? {};
  const named = parseItemName(cluster, name);
  const id = stored?.metadata.id ?? named.id;
  const annotations = annotationsOf(stored, { name: named.name, description, text });
  const content = { spec: { data: text }, labels: scope?.labels ?? {}, annotations };
  const step = stored && !isGone
    ? update(ConfigPatch, stored, content)
    : creation(ConfigPatch, id, content);
  const fixed = stored && readOnlyReason(stored);
  const terms = { needs: clusterOperatorRole(cluster), disabled: stored?.metadata.owner && fixed };
  const leave = (patch: string): void =>
    navigate(path`/clusters/${cluster}/config?patch=${patch}`, { replace: true });
  const preview: Action = {
    label: "Preview",
    needs: terms.needs,
    disabled: fixed || hasConflict && "Resolve the conflict first" ||
      !draft && !isGone && "No changes to apply" ||
      !stored && name.trim() === "" && "Give the patch a name" ||
      !scope && "Choose the scope of the patch",
    run: () =>
      propose({
        title: `${stored ? "Change" : "Create"} patch ${id}`,
        plan: () => ({
          steps: [step],
          problems: [
            ...lostSecrets(text).map(({ line, message }) => `Line ${line}: ${message}`),
            ...describeConflicts(
              mergeEdits({ description: draft?.described ?? described }, { description }, {
                description: described,
              }),
            ),
          ],
          follow: [refOf(Cluster, cluster)],
        }),
        onApplied: discard,
        onDone: () => stored || leave(id),
      }),
  };
  const isOff = LABEL_DISABLED in content.labels;
  const actions: Action[] = stored === undefined || isGone ? [] : [
    { label: isOff ? "Enable" : "Disable", ...terms, run: () => propose(patchSwitch(id, isOff)) },
    {
      label: "Delete",
      ...terms,
      run: () => propose({ ...patchDeletion(id), onApplied: discard, onDone: () => leave("") }),
    },
  ];
  return (
    <div className="patch-pair">
      <Section title={stored ? id : "New patch"} actions={actions}>
        {stored && <ManagerNotice metadata={stored.metadata} />}
        {fixed && <Notice tone="offline" title="Read only">{fixed}</Notice>}
        {hasConflict && (
          <EditConflict
            id={id}
            base={draft?.base ?? ""}
            theirs={stored?.spec.data ?? ""}
            mine={text}
            {...{ rebase, discard }}
          />
        )}
        <Form onSubmit={preview.run} needs={preview.needs} disabled={preview.disabled}>
          {stored === undefined && (
            <div className="fields">
              <TextField
                label="Name"
                value={name}
                onChange={(id) => edit({ id })}
                hint={name ? `ID: ${id}` : "A numeric prefix sets the patch order."}
              />
              <Select
                label="Applies to"
                value={scope?.value ?? ""}
                options={scopes}
                onChange={(scope) => edit({ scope })}
              />
            </div>
          )}
          <TextField
            label="Description"
            value={description}
            onChange={(description) => edit({ description })}
          />
          <Editor
            label="Patch"
            value={text}
            onChange={(text) => edit({ text })}
            readOnly={Boolean(fixed)}
            check={check}
            assistance={assistance}
            placeholder={EXAMPLE}
            onSubmit={() => attempt(preview)}
          />
        </Form>
        {draft && (
          <div className="row">
            <span className="muted grow">Draft saved in this browser tab, without secrets.</span>
            <Button label="Discard draft" kind="quiet" run={discard} />
          </div>
        )}
      </Section>
      <ResultSection
        members={outline.members.filter((row) => scope?.covers(row))}
        patch={id}
        draft={draft && text.trim() !== "" ? step : undefined}
        revision={JSON.stringify([id, text, scope?.value, stored?.metadata.version])}
      />
    </div>
  );
}

function annotationsOf(
  stored: PatchEditorProps["stored"],
  { name, description, text }: Record<"name" | "description" | "text", string>,
): Record<string, string> {
  const given: Readonly<Record<string, string>> = stored?.metadata.annotations ?? { name };
  const { description: _, ...others } = given;
  const listed = withSecretList(others, stored?.spec.data ?? "", text);
  return { ...listed, ...description && { description } };
}

function readOnlyReason({ metadata: { owner }, spec }: Resource<typeof ConfigPatch>): string {
  if (spec.compressedData.length > 0) {
    return "The patch is compressed, and the server cannot decompress it";
  }
  return owner && `The patch is managed by ${owner}`;
}

function EditConflict(
  { id, rebase, discard, ...texts }: Record<"id" | "base" | "theirs" | "mine", string> & {
    rebase(text: string): void;
    discard(): void;
  },
) {
  const { base, theirs, mine } = texts;
  const last = useCall(
    (api) => api.client(HistoryService).listChanges({ type: ConfigPatch.type, id, limit: 1 }),
    [id, theirs],
  ).value?.changes[0];
  const merged = useMemo(() => {
    const edits = structuredPatch("", "", base, mine, "", "", { context: 1, timeout: 200 });
    return edits !== undefined && applyPatch(theirs, edits);
  }, [base, theirs, mine]);
  return (
    <>
      <Notice tone="attention" title="Changed while you were editing">
        {last && (
          <span>
            By <Text value={last.actor || "another user"} />, <Time ms={last.timeMs} />
          </span>
        )}
      </Notice>
      <Conflict {...texts} />
      <div className="row">
        <Button
          label="Keep both"
          disabled={merged === false && "Both edits touch the same lines"}
          run={() => rebase(merged || mine)}
        />
        <Button label="Keep mine" run={() => rebase(mine)} />
        <Button label="Use theirs" run={discard} />
      </div>
    </>
  );
}
