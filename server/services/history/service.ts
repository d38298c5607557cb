// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC service for the history of changes and events. Callers see only the resources and
 * machines that they may read.
 *
 * @module
 */

import { create, type DescMessage, fromBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { redactLogLine } from "../../../link/logs/log_secrets.ts";
import type { MachineStore } from "../../../link/logs/machine_store.ts";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { type Decompress, encodeYamlSpec } from "../../../resources/yaml_spec.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ChangeHistory } from "../../changes/history/change_history.ts";
import { listEvents } from "../../changes/events/query.ts";
import type { EventPages } from "../../changes/history/event_pages.ts";
import { describeEvent } from "../../changes/history/event_text.ts";
import { getReadable, listReadable } from "../../changes/history/readable.ts";
import { KEPT_TYPES } from "../../changes/history/recording.ts";
import { ConfigPatchSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { redactUnknownSettings } from "../../api/redaction.ts";

/** How many of a machine's latest events are read, and how many characters of each are shown. */
const EVENTS = 1_000;
const EVENT_LENGTH = 1_000;

function hasWords({ actor, verb, type, id, cluster }: PastChange, words: string[]): boolean {
  const text = `${actor} ${verb} ${type} ${id} ${cluster}`.toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Creates the service. Without a change history it serves only events. */
export function createHistoryService(
  { authorizer, state, book, events, logs, secretsOf, decompress }: {
    readonly authorizer: Authorizer;
    readonly state: StateView;
    readonly book: ChangeHistory | undefined;
    readonly events: EventPages;
    readonly logs: Pick<MachineStore, "readEvents">;
    readonly secretsOf: (machine: string) => readonly string[];
    readonly decompress: Decompress;
  },
): Service {
  const sources = { authorizer, state, book };
  return implementService(HistoryService, {
    listChanges: (request, call) => {
      const words = request.search.slice(0, 256).toLowerCase().split(/\s+/).filter(Boolean);
      const found = listReadable(sources, call, (change) =>
        change.timeMs >= request.sinceMs &&
        (["type", "id", "cluster"] as const).every((key) =>
          request[key] === "" || request[key] === change[key]
        )).filter((change) => hasWords(change, words));
      const changes = found.slice(0, request.limit || undefined)
        .map((change) => ({ ...change, before: undefined, after: undefined }));
      return { changes, total: found.length };
    },
    readChange: ({ number }, call) => {
      const change = getReadable(sources, call, number);
      const schema = KEPT_TYPES.get(change.type)?.schema;
      const key = crypto.randomUUID();
      const [before, after] = [change.before, change.after].map((content) =>
        content && {
          ...content,
          yamlSpec: schema === undefined || change.type === ConfigSecret.type
            ? "{}"
            : shownSpec(schema, content.protoSpec, decompress, key),
        }
      );
      return { ...change, before, after };
    },
    listEvents: (request, call) => listEvents({ ...sources, events }, call, request),
    machineEvents: (request, call) => {
      const machine = parseMachineId(request.machine);
      if (machine === undefined) {
        throw new CodedError(
          "invalidArgument",
          'Cannot read machine events: the request field "machine" must be a UUID',
        );
      }
      authorizer.allow(call, "get", refOf(Machine, machine));
      // Requires a server-wide role, because events may be from the machine's previous cluster.
      const seesConfig = satisfies(authorizer.principalOf(call).role, "Operator");
      const secrets = secretsOf(machine);
      const last = new Map<string, string>();
      const reported = logs.readEvents(machine, EVENTS).flatMap(
        ({ typeUrl, value, receivedMs }) => {
          const words = describeEvent(typeUrl, value, seesConfig);
          if (words === undefined || last.get(words.kind) === words.text) return [];
          last.set(words.kind, words.text);
          return {
            ...words,
            timeMs: receivedMs,
            text: redactLogLine(words.text, secrets).slice(0, EVENT_LENGTH),
          };
        },
      );
      return { events: reported.reverse() };
    },
  });
}

/** The text for diffs. A revert uses the unredacted bytes, like a read of the resource. */
function shownSpec(
  schema: DescMessage,
  bytes: Uint8Array,
  decompress: Decompress,
  key: string,
): string {
  if (schema !== ConfigPatchSpecSchema) {
    return encodeYamlSpec(schema, fromBinary(schema, bytes), decompress);
  }
  const spec = fromBinary(ConfigPatchSpecSchema, bytes);
  const text = spec.compressedData.length === 0
    ? spec.data
    : new TextDecoder().decode(decompress(spec.compressedData));
  const data = redactUnknownSettings(text, key);
  const shown = data === text ? spec : create(ConfigPatchSpecSchema, { data });
  return encodeYamlSpec(schema, shown, decompress);
}
