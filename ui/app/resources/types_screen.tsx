// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Resources page: lists the resource types that the user may read. @module */

import { useState } from "react";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { TALOS_CACHE_NAMESPACE } from "../../../resources/namespaces.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import { matching } from "../../core/text/matching.ts";
import { shortType } from "../../core/text/type_name.ts";
import { count } from "../../core/text/format.ts";
import { DocumentDialog } from "./document_dialog.tsx";
import { isWritable, SERVED_TYPES } from "./known_types.ts";

const COLUMNS: readonly Column<ResourceType>[] = [
  {
    title: "Type",
    width: 280,
    grow: 2,
    cell: ({ type }) => <Link to={path`/resources/${type}`}>{shortType(type)}</Link>,
    sort: ({ type }) => type,
  },
  {
    title: "Group",
    isSpare: true,
    width: 170,
    cell: ({ type }) => type.slice(type.indexOf(".") + 1),
  },
  {
    title: "Namespace",
    isSpare: true,
    cell: ({ namespace }) => namespace,
    sort: ({ namespace }) => namespace,
  },
  { title: "Written by", isSpare: true, cell: writerOf, sort: writerOf },
];

function writerOf(type: ResourceType): string {
  return isWritable(type)
    ? "clients"
    : type.namespace === TALOS_CACHE_NAMESPACE
    ? "machines"
    : "the server";
}

/** Renders the Resources page. */
export function TypesScreen() {
  const { navigate } = useHost();
  const { may } = usePermissions();
  const [filter, setFilter] = useParam("q");
  const [isCreating, setCreating] = useState(false);
  const matches = matching(filter);
  const rows = SERVED_TYPES.filter((type) =>
    type.writer !== "nobody" &&
    (permissionsOf(type).cluster !== undefined || may(permissionsOf(type).read)) &&
    matches([type.type, type.namespace, writerOf(type), ...type.display.aliases].join(" "))
  );
  return (
    <Page
      title="Resources"
      help="reference/resources"
      fill
      summary={`${count(rows.length, "type")}, as batuta ctl get shows them`}
      actions={[{
        label: "Apply YAML",
        kind: "primary",
        needs: "None",
        run: () => setCreating(true),
      }]}
    >
      <div className="row">
        <FilterField label="Filter types" value={filter} onChange={setFilter} />
      </div>
      {rows.length === 0
        ? (
          <Empty icon="search" title="No type matches">
            Try a part of the resource type's name.
          </Empty>
        )
        : (
          <Table
            main
            label="Types"
            rows={rows}
            idOf={({ type }) => type}
            columns={COLUMNS}
            onOpen={({ type }) => navigate(path`/resources/${type}`)}
          />
        )}
      {isCreating && (
        <DocumentDialog
          title="Apply YAML"
          start=""
          mayReplace
          onClose={() => setCreating(false)}
        />
      )}
    </Page>
  );
}
