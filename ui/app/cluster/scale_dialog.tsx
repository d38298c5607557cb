// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that scales a machine set or adds a new machine set. @module */

import { useState } from "react";
import { type LiveView, refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { operationPlan } from "../../core/preview/operation.ts";
import { usePropose } from "../../core/preview/propose.ts";
import { ctl } from "../../core/text/safe.ts";
import { clusterOperatorRole, useClusterView } from "./cluster_view.ts";
import { draftOfSet, newSetDraft, scalingOf, type SetDraft } from "./set_draft.ts";
import { SetFields } from "./set_fields.tsx";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";

interface ScaleProps {
  readonly cluster: string;
  /** The ID of an existing machine set. Any other value creates a new set. */
  readonly set: string;
  readonly onClose: () => void;
}

const TYPES = { named: [], labelled: [MachineSet, MachineSetNode] };

/** Loads the cluster's machine sets and renders the form. */
export function ScaleDialog(props: ScaleProps) {
  const remote = useClusterView(props.cluster, TYPES);
  const isNew = remote.value?.(MachineSet).has(props.set) === false;
  return (
    <Dialog title={isNew ? "Add a machine set" : `Scale ${props.set}`} onClose={props.onClose} wide>
      <Load of={remote} what="machine sets">{(view) => <ScaleForm {...props} view={view} />}</Load>
    </Dialog>
  );
}

/** `ctl cluster scale` cannot change the class of a set. */
function commandOf(cluster: string, set: string, before: SetDraft, draft: SetDraft): string {
  if (draft.takesAll || draft.machineClass !== before.machineClass) return "";
  const listed = (flag: string, ids: ReadonlySet<string>) =>
    ids.size > 0 ? [flag, [...ids].join(",")] : [];
  const flags = draft.machineClass === ""
    ? [
      ...listed("--add", draft.machines.difference(before.machines)),
      ...listed("--remove", before.machines.difference(draft.machines)),
    ]
    : [draft.isControlPlane ? "--control-planes" : "--workers", String(draft.size)];
  return ctl("cluster", "scale", cluster, "--set", set, ...flags);
}

/** The fields of a set with a class. The machines of another set are added and removed one by one. */
function sizeOf({ machineClass, size, takesAll }: SetDraft) {
  return { machineClass, size, takesAll };
}

function ScaleForm({ cluster, set, onClose, view }: ScaleProps & { readonly view: LiveView }) {
  const propose = usePropose();
  const stored = view(MachineSet).get(set);
  const present = stored && draftOfSet(stored, view(MachineSetNode).values());
  const [before] = useState(present);
  const [draft, setDraft] = useState(() => {
    const sets = [...view(MachineSet).values()].map((one) => draftOfSet(one, []));
    return before ??
      newSetDraft(!sets.some((one) => one.isControlPlane), sets.map(({ name }) => name));
  });
  const title = before ? `Scale ${set}` : `Add set ${draft.name.trim()} to ${cluster}`;
  const merged = before && present && mergeEdits(sizeOf(before), sizeOf(draft), sizeOf(present));
  const conflicts = merged ? describeConflicts(merged) : [];
  const wanted = { ...draft, ...merged?.value };
  const value = { ...scalingOf(cluster, wanted, before), ...before && { set } };
  const preview = () =>
    propose({
      title,
      plan: async (api) =>
        conflicts.length > 0 ? { steps: [], problems: conflicts } : ({
          ...await operationPlan(api, title, { case: "scale", value }),
          command: before && commandOf(cluster, set, before, wanted),
          follow: [refOf(Cluster, cluster)],
        }),
      onDone: onClose,
    });
  return (
    <Form
      onSubmit={preview}
      submit="Preview"
      needs={clusterOperatorRole(cluster)}
      disabled={draft === before && "No changes to apply"}
    >
      <SetFields draft={draft} onChange={setDraft} before={before} />
    </Form>
  );
}
