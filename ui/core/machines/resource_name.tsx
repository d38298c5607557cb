// SPDX-License-Identifier: AGPL-3.0-or-later

import { useHostName } from "../hooks/fleet.ts";
import { Text } from "../parts/text.tsx";

const UUID_LENGTH = 36;

/** Shows a resource ID, or the host name if the ID belongs to a machine. */
export function ResourceName({ id }: { id: string }) {
  return id.length === UUID_LENGTH ? <MachineName id={id} /> : <Text value={id} />;
}

function MachineName({ id }: { id: string }) {
  const name = useHostName(id);
  return (
    <span title={name && id}>
      <Text value={name ?? id} />
    </span>
  );
}
