// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats resources as a table, YAML, JSON or a list of names.
 *
 * All formats use the YAML spec that the server sends, so the client needs no type definitions.
 *
 * @module
 */

import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { EventType } from "../../../lib/cosi/state/state.ts";
import {
  type Column,
  metadataObject,
  specOf,
  timeText,
  yamlDocument,
} from "../../../resources/text/print.ts";
import { type DataFormat, type Format, isData } from "../output/formats.ts";
import { createTable } from "../output/table.ts";
import { formatData, formatItem } from "../output/print.ts";

/** A resource and, in a watch, its event type. */
export interface Shown {
  readonly resource: RawResource;
  readonly event?: EventType;
}

/** Turns batches of resources into text. */
export interface ResourcePrinter {
  /** Formats a batch; `whole` means that no more batches follow. */
  print(batch: readonly Shown[], whole: boolean): string;
}

interface TableOptions {
  readonly watch: boolean;
  readonly bold: boolean;
  /** Without a terminal, every column keeps its position and its text for scripts. */
  readonly isTerminal?: boolean;
  /** Adds a column with the hostname that belongs to each ID. */
  readonly hostnameOf?: ((id: string) => string) | undefined;
}

/** Free text, which only the last column shows in full. */
const LONG_COLUMNS = /^(?:error|labels|message|reason)$/i;

/** Creates a printer. */
export function createPrinter(
  format: Format,
  columns: readonly Column[],
  options: TableOptions & { readonly single: boolean },
): ResourcePrinter {
  if (format === "yaml") return yamlPrinter();
  if (isData(format)) {
    return { print: (batch, whole) => formatBatch(format, batch, whole, options.single) };
  }
  if (format !== "name") return tablePrinter(format === "wide", columns, options);
  return { print: (batch) => batch.map(({ resource }) => `${nameOf(resource)}\n`).join("") };
}

function nameOf({ metadata }: RawResource): string {
  return `${metadata.type}/${metadata.id}`;
}

function tablePrinter(
  wide: boolean,
  columns: readonly Column[],
  { watch, bold, isTerminal = false, ...options }: TableOptions,
): ResourcePrinter {
  const headings = [
    ...(watch ? ["event"] : []),
    "namespace",
    "type",
    "id",
    "version",
    ...columns.map(({ name }) => name),
    ...(wide ? ["phase", "owner", "created", "labels"] : []),
  ];
  const endsWithText = LONG_COLUMNS.test(headings.at(-1) ?? "");
  const hostnameOf = endsWithText && !isTerminal ? undefined : options.hostnameOf;
  const hostnameAt = headings.length - Number(endsWithText);
  const table = createTable(hostnameOf ? headings.toSpliced(hostnameAt, 0, "hostname") : headings, {
    bold,
    ...!endsWithText && { inFull: headings.length - 1 },
  });
  return {
    print: (batch) =>
      table.render(batch.map(({ resource, event }) => {
        const { metadata } = resource;
        const spec = columns.length === 0 ? undefined : specOf(resource);
        const cells = [
          ...(watch ? [event ?? ""] : []),
          metadata.namespace,
          metadata.type.split(".", 1)[0] ?? "",
          metadata.id,
          versionText(metadata),
          ...columns.map(({ text }) => text(spec, metadata)),
          ...(wide
            ? [metadata.phase, metadata.owner, timeText(metadata.created), labelText(metadata)]
            : []),
        ];
        return hostnameOf ? cells.toSpliced(hostnameAt, 0, hostnameOf(metadata.id)) : cells;
      })),
  };
}

function versionText({ version }: Metadata): string {
  return version === 0 ? "undefined" : String(version);
}

function labelText({ labels }: Metadata): string {
  return Object.entries(labels).map(([key, value]) => value === "" ? key : `${key}=${value}`)
    .join(",");
}

/** The data of a resource in JSON. */
export function documentOf(resource: Pick<RawResource, "metadata" | "yamlSpec">) {
  return { metadata: metadataObject(resource.metadata), spec: specOf(resource) };
}

function formatBatch(
  format: DataFormat,
  batch: readonly Shown[],
  isWhole: boolean,
  isSingle: boolean,
): string {
  const documents = batch.map(({ resource, event }) => ({
    ...event && { event },
    ...documentOf(resource),
  }));
  if (isWhole) return formatData(format, isSingle ? documents[0] : documents);
  return documents.map((each) => formatItem(format, each)).join("");
}

function yamlPrinter(): ResourcePrinter {
  let first = true;
  return {
    print: (batch) =>
      batch.map(({ resource, event }) => {
        const head = first ? "" : "---\n";
        first = false;
        return `${head}${event === undefined ? "" : `event: ${event}\n`}${yamlDocument(resource)}`;
      }).join(""),
  };
}
