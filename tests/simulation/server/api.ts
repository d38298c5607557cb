// SPDX-License-Identifier: AGPL-3.0-or-later

/** The real operations, change sets and validation of one server process, without a transport. @module */

import type { DescService } from "@bufbuild/protobuf";
import { nextTick } from "../../../lib/base/tick.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import type { Client } from "../../../lib/rpc/client.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import {
  type CallContext,
  decodeMessage,
  encodeMessage,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import {
  createNodePort,
  type NodePort,
} from "../../../controllers/clusters/allocation/node_port.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
import type { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { createAuthorizer } from "../../../server/api/authorizer.ts";
import { createDecompressor } from "../../../server/api/compression/dictionary.ts";
import { createPolicy } from "../../../server/api/policy.ts";
import { createChangeSets } from "../../../server/changes/change_sets.ts";
import { ChangeHistory } from "../../../server/changes/history/change_history.ts";
import { createChangePort } from "../../../server/changes/port.ts";
import { createChangeSetService } from "../../../server/changes/service.ts";
import { writeAsClient } from "../../../server/changes/writer.ts";
import { createRunner } from "../../../server/services/operations/run.ts";
import { createOperationService } from "../../../server/services/operations/service.ts";
import { type ConfigSources, createConfigs } from "../../../server/view/preview/configs.ts";
import {
  createRequestPort,
  type RequestPort,
} from "../../../controllers/rollout/disruption/request_port.ts";
import { createCliServices, RETENTION_MS, type ServiceParts } from "./services.ts";
import type { Ports } from "./ports.ts";
import { bootIdService, machineAccess } from "./machine_access.ts";
import type { Network } from "./network.ts";
import { EventPages } from "../../../server/changes/history/event_pages.ts";
import { withRecording } from "../../../server/changes/history/recording.ts";
import { createPreviewService } from "../../../server/view/preview/service.ts";
import { createSecretService } from "../../../server/services/secrets/service.ts";

/** What clients can call. */
export interface Api {
  readonly changeSets: Client<typeof ChangeSetService>;
  readonly machines: Client<typeof MachineOperationService>;
  /** The change sets of git sources. */
  readonly changePort: ChangePort;
  /** The changes that this process has made for clients. */
  readonly history: ChangeHistory;
  /** Shares its lock with the requests. */
  readonly nodePort: NodePort;
  readonly requestPort: RequestPort;
  /** Creates all services that the CLI calls. */
  createServices(own: Pick<ServiceParts, "requests" | "runtime">): Service[];
  /** A write without a plan, as from `omnictl`. */
  write(verb: "create" | "update", draft: ResourceDraft): Promise<void>;
  /** A deletion without a plan. */
  teardown(ref: Ref): Promise<unknown>;
}

const WRITES: readonly PropertyKey[] = ["create", "update", "teardown", "destroy"];

/** @param mayFail Throws if the process is dead, or the store fails. Runs before and after each write. */
export function createApi(network: Network, ports: Ports, mayFail: () => void): Api {
  const { world, signal } = network;
  const state = withCommitDelay(world.state, mayFail);
  const authorizer = createAuthorizer(CATALOGUE);
  void authorizer.run(state, signal);
  const base = {
    ...ports,
    authorizer,
    state,
    types: CATALOGUE,
    decompressor: createDecompressor(),
  };
  const book = new ChangeHistory(state, world.serverClock, RETENTION_MS);
  const policy = withRecording(createPolicy(base), { ...base, book });
  const events = new EventPages(state, world.clock, RETENTION_MS);
  const parts = { ...base, policy, book, events };
  const sources: ConfigSources = { ...ports, patchText: ({ spec }) => spec.data };
  // The simulated cluster has no admission policies.
  const kubernetes = {
    ...ports.kubernetes,
    findProbeRefusal: () => Promise.resolve(""),
    validateJob: () => Promise.resolve(),
  };
  const changeSets = createChangeSets({ ...parts, ...sources, kubernetes });
  const run = createRunner({ ...parts, changeSets, preCheck: () => Promise.resolve([]) });
  const operations = createOperationService({
    ...parts,
    configs: createConfigs(sources),
    ...machineAccess(network),
    answers: (id) => Promise.resolve(world.machine(id).isReachable),
  });
  const caller = { path: "", metadata: new Metadata([]), remoteAddress: "", signal } as CallContext;
  const changeSetService = createChangeSetService(changeSets, run);
  const changes = createChangePort(authorizer, changeSets);
  return {
    createServices: (own) => [
      changeSetService,
      createPreviewService({ ...parts, ...sources }, changeSets.preview),
      operations,
      createSecretService({ ...parts, changeSets }),
      bootIdService(network),
      ...createCliServices({ ...parts, ...own, changes, changeSets, signal }),
    ],
    changeSets: clientOf(changeSetService, caller),
    machines: clientOf(operations, caller),
    changePort: changes,
    history: book,
    nodePort: createNodePort(state),
    requestPort: createRequestPort(state),
    write: (verb, draft) => writeAsClient({ state, policy, caller }, verb, draft),
    async teardown(ref) {
      policy.check("teardown", ref, caller);
      await state.teardown(ref);
    },
  };
}

/**
 * As with a store on a disk, the controllers act on one write before a request makes the next. The
 * history still has each write before they act.
 */
function withCommitDelay(state: StateCore, mayFail: () => void): StateCore {
  return new Proxy(state, {
    get(target, key) {
      const member: unknown = Reflect.get(target, key);
      if (typeof member !== "function") return member;
      if (!WRITES.includes(key)) return member.bind(target);
      return async (...args: unknown[]): Promise<unknown> => {
        await nextTick();
        mayFail();
        const result = await member.apply(target, args);
        mayFail();
        return result;
      };
    },
  });
}

function clientOf<S extends DescService>({ methods }: Service, caller: CallContext): Client<S> {
  return Object.fromEntries(methods.flatMap(({ desc, handler }) => {
    if (desc === undefined || !("unary" in handler)) return [];
    const call = async (request: unknown) =>
      decodeMessage(desc.output, await handler.unary(encodeMessage(desc.input, request), caller));
    return [[desc.localName, call]];
  })) as Client<S>;
}
