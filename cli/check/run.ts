// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta check`: feeds the server's checks with the answers of a cluster that it need not manage.
 *
 * It only reads. It sends no dry run either.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { print } from "../ctl/output/print.ts";
import {
  type AccessOptions,
  type ClusterAccess,
  readAccess,
  talosRolesOf,
} from "../ctl/adoption/access.ts";
import { findNodes, unreachable } from "../ctl/adoption/nodes.ts";
import { previewProposal } from "./change/preview.ts";
import { type ProposalOptions, readProposal } from "./change/proposal.ts";
import { readKubernetesAccess } from "./kubeconfig.ts";
import {
  type LiveCluster,
  NODE_ANSWER_MS,
  readLiveCluster,
  unlistedMembersOf,
} from "./live_cluster.ts";
import { formatCheckReport } from "./print.ts";
import { parseFindingIds } from "./acceptance.ts";
import { assembleReport, type ReportParts } from "./assemble.ts";
import { formatCheckComment } from "./markdown.ts";
import { reportOnBase } from "./rendered/base.ts";
import { CHECK_EXIT, type CheckReport, exitCodeOfReport } from "./report.ts";
import { defaultTalosconfigPath } from "../ctl/talosconfig/default_path.ts";
import { usageError } from "../usage.ts";
import { reportAdoption } from "./sections/adoption.ts";
import { reportBoot } from "./sections/boot.ts";
import { reportCertificates } from "./sections/certificates.ts";
import { reportControlPlaneLoss } from "./sections/control_plane.ts";
import { reportDrains } from "./sections/drains.ts";
import { reportEtcd } from "./sections/etcd.ts";
import { reportNodes } from "./sections/nodes.ts";
import { reportUnfinishedApply } from "./sections/unfinished_apply.ts";
import { type OutputOptions } from "../ctl/output/formats.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";

/** The options of the command. */
export interface ClusterCheckOptions extends AccessOptions, ProposalOptions {
  readonly kubeconfig?: string;
  readonly acceptRisk?: readonly string[];
  readonly base?: readonly string[];
  /** Replaces the time that a node has for its first answer. */
  readonly answerMs?: number;
}

/** Prints the report, and sets the exit code. */
export async function runCheck(options: ClusterCheckOptions & OutputOptions): Promise<void> {
  try {
    const report = options.base === undefined
      ? await reportOnCluster(options, Date.now())
      : await reportOnFiles(options.base, options);
    const format = options.output === "markdown" ? formatCheckComment : formatCheckReport;
    print(options.output, report, () => format(report));
    Deno.exitCode = exitCodeOfReport(report);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    console.error(`batuta: ${formatError(error)}`);
    Deno.exitCode = CHECK_EXIT.impossible;
  }
}

/** @throws CodedError if a file is unusable. */
export async function reportOnFiles(
  base: readonly string[],
  options: ProposalOptions & Pick<ClusterCheckOptions, "acceptRisk">,
): Promise<CheckReport> {
  const accepted = parseFindingIds(options.acceptRisk ?? []);
  const proposal = await readProposal(options);
  if (proposal?.rendering === undefined) {
    throw usageError("--base needs the new rendering in --config");
  }
  return await reportOnBase(base, proposal, accepted);
}

/** Also calls the members of etcd that discovery and Kubernetes do not list. */
export async function readCluster(
  access: ClusterAccess,
  isAdmin: boolean,
  connections: DisposableStack,
): Promise<LiveCluster> {
  const found = connections.use(await findNodes(access));
  if (found.nodes.length === 0) throw unreachable(found.failures);
  const options = { isAdmin, isSelection: access.nodes.length > 0, kubeconfig: access.kubeconfig };
  const cluster = await readLiveCluster(found, options);
  const unlisted = unlistedMembersOf(cluster, [
    ...found.tried,
    ...found.nodes.map(({ name }) => name),
  ]);
  if (unlisted.length === 0) return cluster;
  const more = connections.use(await findNodes({ ...access, nodes: unlisted }));
  const added = more.nodes.filter(({ nodeId }) =>
    !found.nodes.some((one) => one.nodeId === nodeId)
  );
  return await readLiveCluster(
    { nodes: [...found.nodes, ...added], failures: [...found.failures, ...more.failures] },
    options,
  );
}

/** @throws CodedError if a file is unusable, or if no node answers. */
export async function reportOnCluster(
  options: ClusterCheckOptions,
  nowMs: number,
): Promise<CheckReport> {
  const accepted = parseFindingIds(options.acceptRisk ?? []);
  const proposal = await readProposal(options);
  const kubeconfig = options.kubeconfig === undefined
    ? undefined
    : await readKubernetesAccess(options.kubeconfig);
  const talosconfig = options.talosconfig ?? defaultTalosconfigPath("--talosconfig");
  const access = await readAccess({ ...options, talosconfig, allowsAnyRole: true }, nowMs);
  const isAdmin = talosRolesOf(new X509Certificate(access.credentials.crt)).includes("os:admin");
  using connections = new DisposableStack();
  const reading = { skipsConfig: !isAdmin, answerMs: options.answerMs ?? NODE_ANSWER_MS };
  const cluster = await readCluster({ ...access, reading, kubeconfig }, isAdmin, connections);

  const change = proposal && await previewProposal(cluster, proposal);
  const sections: ReportParts["sections"] = [
    ["nodes", [...await reportNodes(cluster), ...await reportUnfinishedApply(cluster)]],
    ["boot", reportBoot(cluster)],
    ["controlPlane", await reportControlPlaneLoss(cluster)],
    ["etcd", reportEtcd(cluster)],
    [
      "certificates",
      await reportCertificates(cluster, { ...access.credentials, kubeconfig }, nowMs),
    ],
    ["drains", await reportDrains(cluster, nowMs)],
    ["adoption", await reportAdoption(cluster)],
    ["files", change?.files ?? []],
    ["change", change?.lines ?? []],
  ];
  const diffs = change?.diffs ?? [];
  return assembleReport({ nodes: cluster.nodes, proposal, sections, diffs, accepted });
}
