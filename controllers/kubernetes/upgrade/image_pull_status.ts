// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pulls the images of an ImagePullRequest in order, and retries the first pull that fails. The error of
 * a machine that is down as planned is dropped, because it would outlast the machine's return.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { lookup, one, readInputs } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ImagePullRequest, ImagePullStatus } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import type { KubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { isPlannedCause, whyDown } from "../../safety/evidence/why_down.ts";
import { OTHER_TARGETS, TARGET } from "../../shared/talos_target.ts";

interface Pull {
  readonly node: string;
  readonly image: string;
  readonly isKubelet: boolean;
  readonly target: TalosTarget | undefined;
  readonly isDownAsPlanned: boolean;
}

interface Failure {
  readonly error: string;
  readonly isImageMissing: boolean;
}

/** Concurrent pulls in one cluster. Its machines often share an uplink. */
const AT_ONCE = 8;

/** The retry interval. Registries have rate limits. */
const AGAIN_MS = 15_000;

/** The retry interval while the machine is down. */
const DOWN_POLL_MS = 4_000;

export function imagePullStatusController({ kubernetesCalls }: {
  readonly kubernetesCalls: Pick<KubernetesCalls, "pullImage">;
}): Controller {
  const failureOf = async (
    { target, image, isKubelet }: Pull,
    signal: AbortSignal,
  ): Promise<Failure | undefined> =>
    target === undefined
      ? { error: "the machine is gone", isImageMissing: false }
      : await kubernetesCalls.pullImage(target, image, isKubelet, signal).then(
        () => undefined,
        (error) => ({ error: formatError(error), isImageMissing: codeOf(error) === "notFound" }),
      );
  return defineController({
    name: "kubernetes.ImagePullStatusController",
    primary: ImagePullRequest,
    inputs: {
      targets: OTHER_TARGETS,
      members: lookup(ClusterMachineStatus),
      current: one(ImagePullStatus),
    },
    output: ImagePullStatus,
    concurrency: 64,
    actTimeoutMs: 15 * 60_000,
    gather: async ({ metadata, spec }, reader, { inputs: { current } }) => {
      const all = spec.nodeImageList.flatMap(({ node, images }) =>
        images.map((image, index) => ({ node, image, isKubelet: index === images.length - 1 }))
      );
      const status = current?.spec.requestVersion === String(metadata.version)
        ? current
        : undefined;
      const done = status?.spec.processedCount ?? 0;
      const isDownAsPlanned = async (id: string): Promise<boolean> => {
        const member = await reader.find(ClusterMachineStatus, id);
        return isPlannedCause(member && whyDown(member.spec, Infinity));
      };
      const next = all.slice(done, done + AT_ONCE).map(async (pull) => ({
        ...pull,
        isDownAsPlanned: await isDownAsPlanned(pull.node),
        ...await readInputs(
          { target: TARGET },
          { metadata: { id: pull.node, labels: {} } },
          reader,
        ),
      }));
      return { status, done, totalCount: all.length, next: await Promise.all(next) };
    },
    plan: (
      { metadata },
      { status, totalCount, next },
    ): Plan<typeof ImagePullStatus, Pull[]> => {
      const spec = status?.spec ?? { totalCount, requestVersion: String(metadata.version) };
      const write = { kind: "write", labels: { [LABEL_CLUSTER]: metadata.id }, spec } as const;
      if (next.length === 0) return write;
      if (status === undefined) return { ...write, retryAfterMs: 0 };
      const { lastProcessedError: error, isImageMissing } = status.spec;
      if (next[0]?.isDownAsPlanned && !isImageMissing) {
        const awaited = { ...status.spec, lastProcessedError: "" };
        return { ...write, spec: awaited, action: next, retryAfterMs: DOWN_POLL_MS };
      }
      return {
        ...write,
        action: next,
        ...(error
          ? { waiting: OperationReason.ImagePullRetrying(error), retryAfterMs: AGAIN_MS }
          : { retryAfterMs: 0 }),
      };
    },
    act: async (_request, pulls, { facts: { done }, signal }) => {
      const failures = await Promise.all(pulls.map((pull) => failureOf(pull, signal)));
      signal.throwIfAborted();
      const failed = failures.findIndex((failure) => failure !== undefined);
      const { error = "", isImageMissing = false } = failures.at(failed) ?? {};
      const isExpected = pulls.at(failed)?.isDownAsPlanned && !isImageMissing;
      return {
        processedCount: done + (failed < 0 ? pulls.length : failed),
        lastProcessedNode: pulls.at(failed)?.node ?? "",
        lastProcessedImage: pulls.at(failed)?.image ?? "",
        lastProcessedError: isExpected ? "" : error.slice(0, 500),
        isImageMissing,
      };
    },
  });
}
