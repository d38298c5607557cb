// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialogs for the labels and the release channel of one or more clusters. @module */

import { type ReactNode, useState } from "react";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { PATCH_CHANNEL } from "../../../resources/release/channel.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { LabelEditForm } from "../../core/operations/forms.tsx";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { formatList } from "../../core/text/format.ts";
import { clusterChannel, clusterLabelling } from "./cluster_proposals.ts";
import { clusterOperatorRole } from "./cluster_view.ts";

interface FormProps {
  readonly clusters: readonly Metadata[];
  onSubmit(proposal: Proposal): void;
}

function LabelsForm({ clusters, onSubmit }: FormProps) {
  return (
    <LabelEditForm
      rows={clusters}
      onSubmit={(set, dropped) => onSubmit(clusterLabelling(clusters, set, dropped))}
    />
  );
}

const CHANNELS = [
  { value: "", label: "None: upgrade manually" },
  { value: PATCH_CHANNEL, label: "Patch releases: upgrade automatically" },
];

function ChannelForm({ clusters, onSubmit }: FormProps) {
  const { releaseChannel, releaseDelayMs: { key, fallback, syntax: [syntax, isValid] } } = SETTINGS;
  const annotations = clusters[0]?.annotations ?? {};
  const [channel, setChannel] = useState(annotations[releaseChannel.key] ?? "");
  const [typed, setTyped] = useState(annotations[key] ?? fallback);
  const delay = channel === "" ? undefined : typed.replace(/\s/g, "").toLowerCase() || fallback;
  const error = delay !== undefined && !isValid(delay) && `Enter ${syntax}`;
  const pinned = clusters.filter((cluster) =>
    managerOf(cluster) !== undefined && !(SETTINGS.patchReleases.key in cluster.annotations)
  );
  return (
    <Form
      disabled={error}
      onSubmit={() => onSubmit(clusterChannel(clusters, delay))}
    >
      <Select
        label="Channel"
        value={channel}
        onChange={setChannel}
        options={CHANNELS}
        hint="A channel never changes the minor version of Talos or Kubernetes."
      />
      {delay !== undefined && (
        <TextField
          label="Delay"
          value={typed}
          onChange={setTyped}
          error={error}
          hint="How long a new release waits, such as 36h or 7d."
        />
      )}
      {delay !== undefined && pinned.length > 0 && (
        <Notice tone="changing">
          {`Git sets the versions of ${
            formatList(pinned.map(({ id }) => id))
          }, so the channel only reports new releases there.`}
        </Notice>
      )}
    </Form>
  );
}

const FORMS = { "Edit labels": LabelsForm, "Release channel": ChannelForm };

/** Returns the actions and a dialog to render. A started action keeps its original clusters. */
export function useClusterSettings(
  clusters: readonly Metadata[],
): { labels: Action; channel: Action; dialog: ReactNode } {
  const [propose, { may }] = [usePropose(), usePermissions()];
  const [begun, begin] = useState<{ title: keyof typeof FORMS; clusters: readonly Metadata[] }>();
  const roles = clusters.map(({ id }) => clusterOperatorRole(id));
  const actionOf = (title: keyof typeof FORMS): Action => ({
    label: title,
    // The server refuses the whole change if one cluster is not allowed.
    needs: roles.find((role) => !may(role)) ?? roles[0],
    disabled: clusters.length === 0 && "Select clusters first",
    run: () => begin({ title, clusters }),
  });
  const close = () => begin(undefined);
  const Ask = FORMS[begun?.title ?? "Edit labels"];
  return {
    labels: actionOf("Edit labels"),
    channel: actionOf("Release channel"),
    dialog: begun && (
      <Dialog title={begun.title} onClose={close}>
        <p className="muted">
          <Text value={formatList(begun.clusters.map(({ id }) => id))} />
        </p>
        <Ask
          clusters={begun.clusters}
          onSubmit={(proposal) => propose({ ...proposal, onDone: close })}
        />
      </Dialog>
    ),
  };
}
