// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a cluster's control plane endpoint and Talos name. A change must keep tokens and kubeconfigs valid,
 * which also stops a template sync from dropping the annotations unnoticed.
 * A running cluster's service account issuer never changes.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../labels.ts";
import { annotationField, hasChanged, type Rule } from "../rules.ts";
import { isImporting } from "./adoption.ts";
import { ClusterBootstrapStatus } from "./cluster_statuses.ts";
import { LoadBalancerConfig } from "./cluster_endpoint.ts";
import { addressOf } from "./own_endpoint.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

type ClusterRule = Rule<typeof ClusterSpecSchema>;

/** Talos merges URLs by component, so an issuer would inherit the endpoint's path. */
export const checkEndpointSyntax: ClusterRule = ({ metadata }, refuse) => {
  const { endpoint = "", issuer } = settingsOf(metadata);
  if (issuer !== undefined && /^https:\/\/.*\//i.test(endpoint)) {
    refuse(annotationField(SETTINGS.endpoint.key), "must have no path or trailing slash", endpoint);
  }
};

/** Refuses a change that would invalidate the tokens or kubeconfigs of a running cluster. */
export const checkEndpointChange: ClusterRule = ({ metadata, stored }, refuse, { find }) => {
  if (stored === undefined || isImporting(stored.metadata)) return;
  const balancer = find(LoadBalancerConfig, metadata.id)?.spec.siderolinkEndpoint ?? "";
  const before = addressOf(stored.metadata.annotations, balancer);
  const after = addressOf(metadata.annotations, balancer);
  if (!hasChanged(before, after)) return;
  if (ANNOTATION_CLUSTER_LOCKED in stored.metadata.annotations) {
    const unlock = sh`batuta ctl cluster unlock ${metadata.id}`;
    return refuse("the endpoint", `of a locked cluster must not change; run "${unlock}" first`);
  }
  if (find(ClusterBootstrapStatus, metadata.id)?.spec.bootstrapped !== true) return;
  if (!(SETTINGS.endpoint.key in metadata.annotations) && after.formerEndpoints.length === 0) {
    if (after.endpoint !== before.endpoint) {
      return refuse(
        annotationField(SETTINGS.endpoint.key),
        `must stay "${before.endpoint}": add it to the template, or run ` +
          `"${sh`batuta ctl cluster set ${metadata.id} --control-plane-endpoint server`}" to use the server's load balancer`,
      );
    }
  }
  if (after.issuer !== before.issuer) {
    refuse(
      annotationField(SETTINGS.issuer.key),
      `must be "${before.issuer}", or the service account tokens of all pods become invalid`,
    );
  }
  if (after.endpoint !== before.endpoint && !after.formerEndpoints.includes(before.endpoint)) {
    refuse(
      annotationField(SETTINGS.formerEndpoints.key),
      `must list "${before.endpoint}", which nodes and kubeconfigs use until the rollout ends`,
    );
  }
};

/** Refuses to rename an adopted cluster in its machine configurations and kubeconfigs. */
export const checkTalosName: ClusterRule = ({ metadata, stored }, refuse) => {
  if (stored === undefined || isImporting(stored.metadata)) return;
  const [before, after] = [stored.metadata, metadata].map((each) =>
    settingsOf(each).talosClusterName ?? each.id
  );
  if (after === before) return;
  refuse(
    annotationField(SETTINGS.talosClusterName.key),
    `must stay "${before}", the name by which the machines know their cluster: add it to the template`,
  );
};
