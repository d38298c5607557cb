// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The preview API: checks the permissions and validity of changes and predicts their effects,
 * without writing.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  type Change,
  type PreviewReply,
  PreviewService,
} from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { type CallContext, implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { DryRunOptions } from "../../api/dry_run.ts";
import { readRef } from "../filtered_view.ts";
import { type ConfigSources, createConfigs } from "./configs.ts";
import { traceConfig } from "./machine_config.ts";
import { type Requester, requesterOf, tryChanges } from "./trial.ts";
import type { PreviewContext } from "./context.ts";
import { MAX_CHANGES } from "../../../controllers/shared/change_port.ts";

export interface PreviewOptions extends DryRunOptions, ConfigSources {
  readonly talos: Pick<TalosApi, "tryConfiguration">;
  readonly kubernetes?: PreviewContext["kubernetes"];
}

/** The limit of concurrent previews per identity, because each holds an overlay in memory. */
const MAX_AT_ONCE = 8;

/** The planner of change sets. */
export type Previewer = (changes: readonly Change[], requester: Requester) => Promise<PreviewReply>;

/** Creates the gRPC preview service. */
export function createPreviewService(
  options: DryRunOptions & ConfigSources,
  preview: Previewer,
): Service {
  const { authorizer, state } = options;
  const configs = createConfigs(options);
  const running = new Set<CallContext>();
  const bounded = async <T>(call: CallContext, work: () => Promise<T>): Promise<T> => {
    const { identity } = authorizer.principalOf(call);
    if (
      [...running].filter((each) => authorizer.principalOf(each).identity === identity).length >=
        MAX_AT_ONCE
    ) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot preview: you already have ${MAX_AT_ONCE} previews in progress, which is the limit; try again`,
      );
    }
    running.add(call);
    return await work().finally(() => running.delete(call));
  };
  return implementService(PreviewService, {
    preview: ({ changes }, call) => bounded(call, () => preview(changes, requesterOf(call))),
    machineConfig: ({ machine, changes }, call) =>
      bounded(call, async () => {
        const ref = readRef(refOf(ClusterMachineConfigPatch, machine.trim().toLowerCase()));
        authorizer.allow(call, "get", ref);
        const member = peekResource(state, ClusterMachine, ref.id);
        if (member === undefined) {
          throw new CodedError(
            "notFound",
            `Cannot generate the configuration of "${ref.id}": the machine is in no cluster`,
          );
        }
        const { context, refusals: [refusal] } = await tryChanges(
          options,
          changes,
          requesterOf(call),
        );
        if (refusal !== undefined) throw refusal.error;
        const reply = await traceConfig(context, configs, member);
        // Authorize again, because the machine may have moved to another cluster in the meantime.
        authorizer.allow(call, "get", ref);
        return reply;
      }),
  }, { maxItems: { preview: MAX_CHANGES, machineConfig: MAX_CHANGES } });
}
