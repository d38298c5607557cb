// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the resources of one type with live updates, using the columns of `ctl get`. @module */

import { create } from "@bufbuild/protobuf";
import { useMemo, useState } from "react";
import { type ResourceType, writtenMs } from "../../../lib/cosi/resource.ts";
import { tokenFingerprint } from "../../../resources/link/join_token_terms.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { columnsOf } from "../../../resources/text/columns.ts";
import { specOf } from "../../../resources/text/print.ts";
import { encodeYamlSpec } from "../../../resources/yaml_spec.ts";
import type { Undecoded } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useRawResources } from "../../core/hooks/resources.ts";
import { useDebounced } from "../../core/hooks/debounced.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { type Action, Button, CopyButton } from "../../core/parts/button.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Time } from "../../core/parts/text.tsx";
import { matching } from "../../core/text/matching.ts";
import { ctl } from "../../core/text/safe.ts";
import { shortType } from "../../core/text/type_name.ts";
import { capitalize, count, formatNumber } from "../../core/text/format.ts";
import { DocumentDialog } from "./document_dialog.tsx";
import { findType, holdsSecrets, isWritable, maskedText } from "./known_types.ts";

/** The initial limit, because resources are large. A label filter finds the others. */
const FIRST = 1_000;
const MOST = 10_000;

const specs = new WeakMap<Undecoded, unknown>();

function tableOf(
  type: ResourceType,
  idOf: (row: Undecoded) => string,
  isMasked: boolean,
): Column<Undecoded>[] {
  const own = columnsOf({ type: type.type, ...type.display }).map((column) => {
    const cell = (row: Undecoded): string => {
      if (!specs.has(row)) specs.set(row, specOf(row));
      const spec = specs.get(row);
      return isMasked ? maskedText(column, spec, row.metadata) : column.text(spec, row.metadata);
    };
    return {
      title: capitalize(column.name),
      isSpare: true,
      cell,
      sort: cell,
      width: 100,
    };
  });
  return [
    {
      title: permissionsOf(type).hasSecretId ? "Fingerprint" : "ID",
      width: 320,
      grow: 2,
      cell: idOf,
      sort: idOf,
    },
    ...own,
    {
      title: "Updated",
      isSpare: true,
      width: 110,
      grow: 0,
      sort: ({ metadata }) => writtenMs(metadata),
      cell: ({ metadata }) =>
        metadata.phase === "running"
          ? <Time ms={writtenMs(metadata)} />
          : <Badge tone="changing">deleting</Badge>,
    },
  ];
}

function blankOf({ type, namespace, schema }: ResourceType): string {
  const spec = encodeYamlSpec(schema, create(schema)).replace(/^(?=.)/gm, "    ");
  return `metadata:\n    namespace: ${namespace}\n    type: ${type}\n    id: ""\n    labels: {}\nspec:\n${spec}`;
}

/** Renders the list. The parameter is the type; an unknown type may belong to a provider. */
export function ResourcesScreen({ params: [name = ""] }: { params: readonly string[] }) {
  const { navigate } = useHost();
  const type = findType(name);
  const [namespace] = useParam("namespace", type?.namespace ?? "default");
  const [filter, setFilter] = useParam("q");
  const [limit, setLimit] = useState(FIRST);
  const [isCreating, setCreating] = useState(false);
  const words = useDebounced(filter).split(/[\s,]+/);
  const labels = words.filter((word) => word.includes("=")).join();
  const full = type?.type ?? name;
  const all = useRawResources({ type: full, namespace }, { labels, limit });
  // An ID that is a secret must not appear in the browser's history.
  const isSecret = type !== undefined && permissionsOf(type).hasSecretId;
  const idOf = ({ metadata: { id } }: Undecoded): string => isSecret ? tokenFingerprint(id) : id;
  const [revealed, reveal] = useState("");
  const isMasked = type !== undefined && holdsSecrets(type) && revealed !== full;
  const columns = useMemo(
    () => type ? tableOf(type, idOf, isMasked) : [{ title: "ID", cell: idOf }],
    [type, isMasked],
  );
  const text = words.filter((word) => !word.includes("=")).join(" ");
  const found = useMemo(() => {
    const matches = matching(text);
    return text === ""
      ? all
      : mapRemote(all, (rows) => rows.filter((row) => matches(`${idOf(row)} ${row.yamlSpec}`)));
  }, [all, text]);
  const isCut = all.value?.length === limit;
  const open = (row: Undecoded): void =>
    navigate(
      isSecret ? "/add?tab=tokens" : path`/resources/${full}/${idOf(row)}` +
        (namespace === type?.namespace ? "" : path`?namespace=${namespace}`),
    );
  const actions: Action[] = type && isWritable(type)
    ? [{
      label: "Create",
      kind: "primary",
      needs: permissionsOf(type).write,
      run: () => setCreating(true),
    }]
    : [];
  if (isMasked && columnsOf({ type: full, ...type.display }).length > 0) {
    actions.push({ label: "Reveal", run: () => reveal(full) });
  }
  const empty = (
    <Empty title={filter ? "Nothing matches" : "No resources"}>
      {type
        ? "Resources appear here when they are created."
        : "The server has no resource type with this name."}
    </Empty>
  );
  return (
    <Page
      title={shortType(full)}
      fill
      crumbs={[{ label: "Resources", to: "/resources" }]}
      actions={actions}
      summary={found.value &&
        `${count(found.value.length, "resource")} in ${namespace}${
          isCut ? `, of the first ${formatNumber(limit)}` : ""
        }`}
    >
      <div className="row">
        <FilterField
          label="Filter resources"
          placeholder="Filter: words, label=value"
          value={filter}
          onChange={setFilter}
        />
        {isCut && limit < MOST && (
          <Button
            label={`Load up to ${formatNumber(MOST)}`}
            run={() => setLimit(MOST)}
          />
        )}
        <CopyButton label="Copy command" text={ctl("get", full, "--namespace", namespace)} />
      </div>
      <Load of={found} what="these resources" empty={empty}>
        {(rows) => (
          <Table
            main
            label="Resources"
            rows={rows}
            idOf={({ metadata }) => metadata.id}
            columns={columns}
            onOpen={open}
          />
        )}
      </Load>
      {isCreating && type && (
        <DocumentDialog
          title={`Create ${type.display.displayType}`}
          start={blankOf(type)}
          onClose={() => setCreating(false)}
        />
      )}
    </Page>
  );
}
