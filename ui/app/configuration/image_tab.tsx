// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Image tab: edits the system extensions and kernel arguments of a cluster's machines.
 *
 * @module
 */

import { useState } from "react";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import { extensionNames } from "../../../resources/talos/upgrade_rules.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useResource, useResources } from "../../core/hooks/resources.ts";
import type { RequiredRole } from "../../core/hooks/permissions.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Form, Select, TextArea } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { creation, removal, type Step, update } from "../../core/preview/steps.ts";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { type ClusterOutline, scopeOf, scopesOf } from "./scopes.ts";

/** Renders the Image tab. */
export function ImageTab({ outline }: { readonly outline: ClusterOutline }) {
  return (
    <div className="split">
      <Extensions outline={outline} />
      <Arguments members={outline.members} />
    </div>
  );
}

function Extensions({ outline }: { readonly outline: ClusterOutline }) {
  const { id } = outline.cluster.metadata;
  const remote = useResources(ExtensionsConfiguration, { labels: { [LABEL_CLUSTER]: id } });
  const [chosen, choose] = useParam("scope");
  const scopes = scopesOf(outline);
  const scope = scopes.find(({ value }) => value === chosen) ?? scopes[0];
  const byScope = mapRemote(
    remote,
    (all) => new Map(all.map((one) => [scopeOf(one.metadata.labels, []).value, one])),
  );
  return (
    <Section title="Extensions" summary="only the list of the most specific scope applies">
      <Load of={byScope} what="extensions">
        {(lists) => (
          <>
            <Select
              label="Applies to"
              value={scope.value}
              onChange={choose}
              options={scopes.map(({ value, label }) => ({
                value,
                label: lists.has(value) ? `${label} (has a list)` : label,
              }))}
            />
            <ListForm
              key={scope.value}
              label="Extensions"
              hint="One per line, such as siderolabs/iscsi-tools."
              needs={clusterOperatorRole(id)}
              stored={lists.get(scope.value)}
              itemsOf={({ spec }) => spec.extensions}
              stepOf={(text, stored) => {
                const spec = { extensions: extensionNames(text.split(/[\s,]+/)) };
                // Use the same ID as a cluster template.
                const own = `schematic-${Object.values(scope.labels).at(-1)}`;
                if (stored === undefined) {
                  return creation(ExtensionsConfiguration, own, {
                    spec,
                    labels: scope.labels,
                  });
                }
                return text === ""
                  ? removal(ExtensionsConfiguration, stored)
                  : update(ExtensionsConfiguration, stored, { spec });
              }}
            />
          </>
        )}
      </Load>
    </Section>
  );
}

function Arguments({ members }: { readonly members: readonly MachineRow[] }) {
  const [requested, choose] = useParam("machine");
  // An old link may name a machine that has moved to another cluster.
  const machine = (members.find(({ id }) => id === requested) ?? members[0])?.id ?? "";
  const remote = useResource(KernelArgs, machine || undefined);
  const isKnown = remote.status === "ready" || remote.status === "gone";
  const stored = remote.status === "gone" ? undefined : remote.value;
  return (
    <Section title="Kernel arguments" summary="kept when the machine leaves the cluster">
      {members.length === 0 ? <p className="muted">The cluster has no machines.</p> : (
        <>
          <Select
            label="Machine"
            value={machine}
            onChange={choose}
            options={members.map(({ id, name }) => ({ value: id, label: name }))}
          />
          <Load
            of={{
              ...remote,
              value: isKnown || undefined,
              status: isKnown ? "ready" : remote.status,
            }}
            what="kernel arguments"
          >
            {() => (
              <ListForm
                key={machine}
                label="Kernel arguments"
                hint="One per line, such as console=ttyS0."
                needs="Operator"
                stored={stored}
                itemsOf={({ spec }) => spec.args}
                stepOf={(text, from) => {
                  const spec = {
                    args: text.split("\n").map((line) => line.trim()).filter(Boolean),
                  };
                  if (from === undefined) return creation(KernelArgs, machine, { spec });
                  return text === ""
                    ? removal(KernelArgs, from)
                    : update(KernelArgs, from, { spec });
                }}
              />
            )}
          </Load>
        </>
      )}
    </Section>
  );
}

interface ListFormProps<R> {
  readonly label: string;
  readonly hint: string;
  readonly needs: RequiredRole;
  readonly stored: R | undefined;
  itemsOf(stored: R): readonly string[];
  stepOf(text: string, stored: R | undefined): Step;
}

function ListForm<R>({ label, hint, needs, stored, itemsOf, stepOf }: ListFormProps<R>) {
  const propose = usePropose();
  const [typed, setTyped] = useState<{ text: string; from: R | undefined }>();
  const textOf = (one: R | undefined) => one === undefined ? "" : itemsOf(one).join("\n");
  const present = textOf(stored);
  // An edit keeps the version it started from, so the preview detects concurrent changes.
  const { text, from } = typed ?? { text: present, from: stored };
  const preview = () =>
    propose({
      title: `Change the ${label.toLowerCase()}`,
      plan: () => ({ steps: [stepOf(text.trim(), stored && from)] }),
      onApplied: () => setTyped(undefined),
    });
  return (
    <Form
      onSubmit={preview}
      needs={needs}
      disabled={text.trim() === present && "No changes to apply"}
    >
      {textOf(from) !== present && text.trim() !== present && (
        <Notice tone="attention" title="Changed while you were editing">
          <Text lines value={present || "The list is empty now."} />
          <div className="row">
            <Button
              label="Use theirs"
              run={() =>
                setTyped(undefined)}
            />
          </div>
        </Notice>
      )}
      <TextArea
        label={label}
        rows={8}
        value={text}
        onChange={(text) => setTyped({ text, from })}
        hint={`${hint} An empty list removes this setting.`}
      />
    </Form>
  );
}
