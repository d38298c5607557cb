// SPDX-License-Identifier: AGPL-3.0-or-later

/** The versions of a cluster, and the upgrades that are available. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ComponentReleases } from "../../../proto/gen/batuta/release_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { path } from "../../core/hooks/host.ts";
import { useResource } from "../../core/hooks/resources.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize } from "../../core/text/format.ts";
import { useRunningVersions } from "./cluster_view.ts";

/** Renders the versions. Each available version links to the plan of its upgrade. */
export function Versions(
  { cluster, action }: { readonly cluster: Resource<typeof Cluster>; readonly action: Action },
) {
  const { id, annotations } = cluster.metadata;
  const running = useRunningVersions(id, cluster);
  const delay = annotations[SETTINGS.releaseDelayMs.key] ?? SETTINGS.releaseDelayMs.fallback;
  const row = (name: string, releases: ComponentReleases | undefined, current = "") => {
    const { version = "", newestPatch = "", nextMinor = "" } = releases ?? {};
    const offers = [newestPatch, nextMinor].filter((each) => each !== "" && each !== version);
    return (
      <li>
        <div className="row">
          <span className="grow">{name}</span>
          <strong>
            <Text value={current} />
          </strong>
        </div>
        <small className="row muted">
          {offers.length === 0 ? "No newer version is available" : "Available:"}
          {offers.map((offer) => (
            <Link key={offer} to={path`/clusters/${id}/upgrade?${name.toLowerCase()}=${offer}`}>
              <span className="unseen">{name}</span> <Text value={offer} />
            </Link>
          ))}
        </small>
      </li>
    );
  };
  return (
    <Card title="Versions" actions={[action]}>
      <Load of={useResource(ClusterReleaseStatus, id)} what="the available upgrades">
        {({ spec }) => (
          <>
            <ul className="list overview-list">
              {row("Talos", spec.talos, running?.talos)}
              {row("Kubernetes", spec.kubernetes, running?.kubernetes)}
            </ul>
            {spec.channel !== "" && (
              <small className="muted">
                <Text
                  value={`Release channel: ${spec.channel}, after ${delay}. ${
                    capitalize(spec.reason)
                  }`}
                />
              </small>
            )}
          </>
        )}
      </Load>
    </Card>
  );
}
