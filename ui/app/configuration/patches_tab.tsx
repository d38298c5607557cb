// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Patches tab: lists a cluster's config patches in the order they are applied, and opens the
 * selected patch.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useKeys } from "../../core/hooks/keys.ts";
import { useResource, useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { matching } from "../../core/text/matching.ts";
import { compareNames } from "../../core/text/order.ts";
import { useProgress } from "../cluster/progress_hook.ts";
import { toneOfPhase } from "../progress/phases.ts";
import { PatchEditor } from "./patch_editor.tsx";
import { ResultSection } from "./result.tsx";
import { type ClusterOutline, scopeOf } from "./scopes.ts";

type Patch = Resource<typeof ConfigPatch>;

const MAX_LISTED = 200;

/** Renders the Patches tab. */
export function PatchesTab(
  { outline, create }: { readonly outline: ClusterOutline; readonly create: Action },
) {
  const { cluster: { metadata: { id } }, members } = outline;
  const [[current], [isNew], [machine]] = [
    useParam("patch"),
    useParam("new"),
    useParam("machine", members[0]?.id),
  ];
  const ofCluster = useResources(ConfigPatch, { labels: { [LABEL_CLUSTER]: id } });
  const opened = mapRemote(
    useResource(ConfigPatch, current || undefined),
    (patch) => (patch.metadata.labels[LABEL_CLUSTER] ?? id) === id ? patch : undefined,
  );
  const ofMachine =
    useResources(machine ? ConfigPatch : undefined, { labels: { [LABEL_MACHINE]: machine } }).value
      ?.filter(({ metadata }) => metadata.labels[LABEL_CLUSTER] !== id) ?? [];
  return (
    <Load
      of={mapRemote(ofCluster, (own) => ({ all: [...ofMachine, ...own] }))}
      what="patches"
      needs="Operator"
    >
      {({ all }) => (
        <div className="patches">
          {all.length > 0
            ? <PatchList patches={all} outline={outline} />
            : (
              <Empty title="No patch yet" action={isNew ? undefined : create}>
                Machines use the generated Talos configuration without changes.
              </Empty>
            )}
          <div className="stack">
            {isNew
              ? <PatchEditor outline={outline} stored={undefined} isGone={false} />
              : current
              ? (
                <Load
                  of={opened}
                  what="the patch"
                  empty={
                    <Empty title="No such patch">
                      {`This cluster has no patch with the ID ${current}.`}
                    </Empty>
                  }
                >
                  {(stored) => (
                    <PatchEditor
                      key={stored.metadata.id}
                      outline={outline}
                      stored={stored}
                      isGone={opened.status === "gone"}
                    />
                  )}
                </Load>
              )
              : (
                <ResultSection
                  members={members}
                  revision={all.map(({ metadata }) => metadata.version).join()}
                />
              )}
          </div>
        </div>
      )}
    </Load>
  );
}

function PatchList(
  { patches, outline }: { readonly patches: readonly Patch[]; readonly outline: ClusterOutline },
) {
  const { navigate } = useHost();
  const [[filter, setFilter], [current], [machine]] = [
    useParam("q"),
    useParam("patch"),
    useParam("machine"),
  ];
  const progress = useProgress(outline.cluster.metadata.id).value;
  const statuses = new Map(progress?.patches.map((status) => [status.id, status]));
  const found = patches.map((
    { metadata: { id, labels, annotations: { name = "", description = "" } }, spec: { data } },
  ) => ({ id, name, description, data, scope: scopeOf(labels, outline.members) }))
    .filter(({ id, name, description, scope, data }) =>
      matching(filter)([id, name, description, scope.label, data].join("\n"))
    )
    .sort((a, b) => compareNames(a.scope.value, b.scope.value));
  const addressOf = (patch: string): string =>
    path`/clusters/${outline.cluster.metadata.id}/config?patch=${patch}` +
    (filter && path`&q=${filter}`) + (machine && path`&machine=${machine}`);
  const move = (by: number) => () => {
    const next = found[found.findIndex(({ id }) => id === current) + by];
    if (next !== undefined) navigate(addressOf(next.id), { replace: true });
  };
  useKeys({ k: move(-1), j: move(1) });
  return (
    <nav className="stack" aria-label="Patches">
      <FilterField
        label="Search patches"
        value={filter}
        onChange={setFilter}
      />
      {[...Map.groupBy(found.slice(0, MAX_LISTED), ({ scope }) => scope.label)].map((
        [scope, ofScope],
      ) => (
        <div key={scope}>
          <h2 className="muted">
            <Text value={scope} />
          </h2>
          <ul>
            {ofScope.map(({ id, name, description, data }) => {
              const status = statuses.get(id);
              const line = filter && data.split("\n").find((one) => matching(filter)(one));
              return (
                <li key={id} aria-current={id === current}>
                  <Link to={addressOf(id)}>{id}</Link> {status && (
                    <div>
                      <Badge tone={toneOfPhase(status.phase)}>{status.text}</Badge>
                    </div>
                  )}
                  <small className="muted">
                    <Text
                      value={(line || description || name).slice(0, 200)}
                      mono={Boolean(line)}
                    />
                  </small>
                </li>
              );
            })}
          </ul>
        </div>
      ))}
      <small className="muted">
        {found.length === 0
          ? "No patch matches the search."
          : found.length > MAX_LISTED
          ? `${found.length - MAX_LISTED} more patches. Use the search to find them.`
          : "Applied from top to bottom: later patches override earlier ones."}
      </small>
    </nav>
  );
}
