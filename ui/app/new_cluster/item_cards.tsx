// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists and edits the config patches and manifests of a new cluster. @module */

import { useMemo, useState } from "react";
import { checkManifests, checkPatch } from "../../../resources/templates/content_checks.ts";
import { Editor } from "../../core/editor/editor.tsx";
import { patchAssistance } from "../../core/editor/patch_fields.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { visible } from "../../core/text/safe.ts";
import type { ClusterDraft } from "./cluster_draft.ts";
import type { Item, ItemList } from "./draft_items.ts";

/** The item in the dialog. A new item has no place yet. */
export interface Editing {
  readonly noun: "patch" | "manifest";
  readonly place?: { readonly key: string; readonly index: number };
}

interface ListsProps {
  readonly lists: readonly ItemList[];
  onChange(draft: ClusterDraft): void;
}

const MODES = [
  { value: "one-time", label: "Apply once" },
  { value: "full", label: "Keep in sync" },
];

const EXAMPLES = {
  patch: "# For example:\nmachine:\n  time:\n    servers: [ntp.example.org]",
  manifest: "# Kubernetes objects, such as the output of helm template",
};

interface CardProps extends ListsProps {
  onEdit(editing: Editing): void;
}

function Items({ noun, lists, onChange, onEdit }: CardProps & Pick<Editing, "noun">) {
  return (
    <ul className="list">
      {lists.flatMap(({ key, title, items, replace }) =>
        items.map(({ name, idOverride = "", inline = "", mode }, index) => (
          <li key={`${key} ${index}`}>
            <div role="group" aria-label={visible(name || idOverride)} className="row">
              <strong>
                <Text value={name || idOverride} />
              </strong>
              <span className="muted grow">
                <Text
                  value={MODES.find(({ value }) =>
                    value === mode
                  )?.label ?? title}
                />{" "}
                · {count(inline.trimEnd().split("\n").length, "line")}
              </span>
              <Button
                label="Edit"
                kind="quiet"
                run={() => onEdit({ noun, place: { key, index } })}
              />
              <Button
                label="Remove"
                kind="quiet"
                run={() => onChange(replace(items.toSpliced(index, 1)))}
              />
            </div>
          </li>
        ))
      )}
    </ul>
  );
}

/** The patches of all scopes. */
export function PatchesCard(props: CardProps) {
  const add = { label: "Add a patch", run: () => props.onEdit({ noun: "patch" }) };
  return (
    <Card title="Config patches" actions={[add]} help="clusters/config-patches">
      {props.lists.some(({ items }) => items.length > 0)
        ? <Items noun="patch" {...props} />
        : (
          <p className="muted">
            For registry mirrors, proxies, static addresses and any other Talos setting. A machine
            has them from its first configuration.
          </p>
        )}
    </Card>
  );
}

/** The manifests of the cluster. */
export function ManifestsCard(props: CardProps) {
  const add = { label: "Add a manifest", run: () => props.onEdit({ noun: "manifest" }) };
  return (
    <Card title="Kubernetes manifests" actions={[add]} help="clusters/manifests">
      {props.lists.some(({ items }) => items.length > 0)
        ? <Items noun="manifest" {...props} />
        : <p className="muted">Applied as soon as the Kubernetes API is up, for example a CNI.</p>}
    </Card>
  );
}

interface DialogProps extends ListsProps, Editing {
  /** The minor version of Talos, for the editor's suggestions. */
  readonly minor: number;
  onClose(): void;
}

/** Adds or edits an item. The scope of an existing patch is fixed, as on the server. */
export function ItemDialog({ noun, place, lists, minor, onChange, onClose }: DialogProps) {
  const isPatch = noun === "patch";
  const [key, setKey] = useState(place?.key ?? "cluster");
  const list = lists.find((each) => each.key === key);
  const before = place && list?.items[place.index];
  const [item, setItem] = useState<Item>(before ?? (isPatch ? {} : { mode: "one-time" }));
  const { name = "", idOverride = "", inline = "", mode = "" } = item;
  const assistance = useMemo(() => isPatch ? patchAssistance(minor) : undefined, [minor]);
  const edit = (fields: Item) => setItem({ ...item, ...fields });
  const save = () => {
    const named = { name: name.trim() || undefined, idOverride: idOverride.trim() || undefined };
    const [saved, items] = [{ ...named, ...item, ...named }, list?.items ?? []];
    if (list) onChange(list.replace(items.toSpliced(place?.index ?? items.length, 1, saved)));
    onClose();
  };
  return (
    <Dialog title={`${place ? "Edit" : "Add a"} ${noun}`} onClose={onClose} wide>
      <Form submit="Save" onSubmit={save} disabled={inline.trim() === "" && `The ${noun} is empty`}>
        <div className="fields">
          <TextField
            label="Name"
            required={idOverride === ""}
            value={name}
            onChange={(name) => edit({ name })}
          />
          {before?.idOverride && (
            <TextField
              label="ID"
              value={idOverride}
              onChange={(idOverride) => edit({ idOverride })}
              hint="If empty, the ID is derived from the name."
            />
          )}
          {isPatch && !place && (
            <Select
              label="Applies to"
              value={key}
              onChange={setKey}
              options={lists.map(({ key, title }) => ({ value: key, label: title }))}
            />
          )}
          {!isPatch && (
            <Select
              label="Mode"
              options={MODES}
              value={mode}
              onChange={(mode) => edit({ mode: mode === "full" ? mode : "one-time" })}
            />
          )}
        </div>
        <Editor
          label={isPatch ? "Patch" : "Manifest"}
          value={inline}
          onChange={(inline) => edit({ inline })}
          check={(text) => text.trim() === "" ? [] : (isPatch ? checkPatch : checkManifests)(text)}
          assistance={assistance}
          placeholder={EXAMPLES[noun]}
        />
      </Form>
    </Dialog>
  );
}
