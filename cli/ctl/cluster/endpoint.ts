// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster endpoint`: shows or moves the control plane endpoint. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { addressOf, withEndpoint } from "../../../resources/cluster/own_endpoint.ts";
import { isEndpointUrl } from "../../../resources/cluster/setting_syntax.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ANNOTATION_FROM_TEMPLATE } from "../../../resources/labels.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { withState } from "../connect.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { getCluster } from "./list.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { print } from "../output/print.ts";

/** Reads a URL, or an address or host name with an optional port, which defaults to 6443. */
export function readEndpoint(input: string): string {
  const text = input.trim().toLowerCase().replace(/\/$/, "");
  const host = URL.canParse(`https://[${text}]`) ? `[${text}]` : text;
  const url = text.includes("://") ? text : `https://${host}${/:\d+$/.test(host) ? "" : ":6443"}`;
  if (isEndpointUrl(url)) return url;
  throw usageError(`the endpoint must be a URL such as https://192.0.2.10:6443: got "${input}"`);
}

function templateLines(annotations: Readonly<Record<string, string>>): string {
  return [SETTINGS.endpoint.key, SETTINGS.issuer.key, SETTINGS.formerEndpoints.key]
    .filter((key) => key in annotations).map((key) => `    ${key}: "${annotations[key]}"\n`).join(
      "",
    );
}

/** Prints the endpoint, or starts the rollout of a new endpoint. */
export async function runClusterEndpoint(
  name: string,
  url: string | undefined,
  options: ReviewOptions & OutputOptions,
): Promise<void> {
  const wanted = url === undefined || /^\s*server\s*$/i.test(url) ? undefined : readEndpoint(url);
  if (url !== undefined) requireText(options.output, "the URL");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const cluster = await findResource(state, Cluster, id);
    const balancer = (await findResource(state, LoadBalancerConfig, id))?.spec.siderolinkEndpoint;
    if (cluster === undefined || balancer === undefined) {
      throw new CodedError("unavailable", `Cluster "${id}" is being created or deleted`);
    }
    const { metadata, spec } = cluster;
    if (url === undefined) {
      const { endpoint, issuer, formerEndpoints } = addressOf(metadata.annotations, balancer);
      return print(
        options.output,
        { cluster: id, endpoint, issuer, formerEndpoints, loadBalancer: balancer },
        () =>
          `Endpoint: ${endpoint}${endpoint === balancer ? " (the server's load balancer)" : ""}\n` +
          `Service account issuer: ${issuer}\n` +
          formerEndpoints.map((former) => `Former endpoint: ${former}\n`).join(""),
      );
    }
    const target = wanted ?? balancer;
    const annotations = withEndpoint(metadata.annotations, balancer, target);
    const change = applyChange(draftOf(Cluster, metadata, { spec, annotations }));
    const question = `Move cluster ${id} to ${target}? Every node must be able to reach this URL.`;
    if (!await reviewAndApply(channel, [change], { question, alwaysAsks: true }, options)) return;
    writeOutput(
      `cluster ${id} is moving to ${target}; to follow the rollout, run "${sh`batuta ctl rollout status ${id}`}"\n` +
        (ANNOTATION_FROM_TEMPLATE in annotations
          ? `If you keep a template, add this to its Cluster:\n  annotations:\n${
            templateLines(annotations)
          }`
          : ""),
    );
  });
}
