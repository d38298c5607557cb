// SPDX-License-Identifier: AGPL-3.0-or-later

/** The table of any resource type, as `ctl get` prints it. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { Buffer } from "node:buffer";
import { ProtoReader } from "../../../lib/cosi/state/proto_bytes.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ListTableRequest, ResourceTableSchema } from "../../../proto/gen/batuta/lists_pb.ts";
import { columnsOf, lacksHostName } from "../../../resources/text/columns.ts";
import { cellsOf, type Column } from "../../../resources/text/print.ts";
import { findResources, readVisibleNames } from "../names/service.ts";
import { queriesOf, type Question } from "./question.ts";

const BATCH_ROWS = 500;

/** Leaves out the fields that no column shows, because their YAML would cost most of the time. */
function withShownFields(resource: RawResource, columns: readonly Column[]): RawResource {
  const { metadata, protoSpec, yamlSpec } = resource;
  if (yamlSpec !== "" || columns.some(({ fields }) => fields === undefined)) return resource;
  const [reader, kept] = [new ProtoReader(protoSpec), [] as Uint8Array[]];
  for (let start = 0, tag = reader.tag(); tag !== 0; start = reader.at, tag = reader.tag()) {
    reader.skip(tag);
    const isShown = columns.some(({ fields }) => fields?.includes(tag >>> 3));
    if (isShown) kept.push(protoSpec.subarray(start, reader.at));
  }
  return new RawResource(metadata, Buffer.concat(kept));
}

/** Answers ListTable. */
export async function* listTable(
  { reader, visible, yamlSpecOf }: Question,
  request: ListTableRequest,
): AsyncGenerator<MessageInitShape<typeof ResourceTableSchema>> {
  const labelQueries = queriesOf(request.selector);
  const { type, namespace, ids, printColumns = [] } = await findResources(reader, request);
  const resources = ids.length > 0
    ? await Promise.all(ids.map((id) => reader.get({ namespace, type, id })))
    : await reader.list({ namespace, type }, { labelQueries });
  const columns = columnsOf({ type, printColumns });
  const names = lacksHostName(type, columns) ? await readVisibleNames(visible) : undefined;
  const head = { type, namespace, columns: columns.map(({ name }) => name), hasHostNames: !!names };
  const rows = [];
  for (const resource of resources) {
    if (rows.length === BATCH_ROWS) yield { ...head, rows: rows.splice(0) };
    const pause = longLoops.pause();
    if (pause !== undefined) await pause;
    const { metadata } = resource;
    const readYaml = () => yamlSpecOf(withShownFields(resource, columns)) ?? resource.yamlSpec;
    const printed = { metadata, yamlSpec: columns.length === 0 ? "" : readYaml() };
    const cells = cellsOf(printed, columns, request.isWide);
    rows.push({ id: metadata.id, cells, hostName: names?.hostNameOf(metadata.id) ?? "" });
  }
  yield { ...head, rows };
}
