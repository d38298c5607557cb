// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that exports an existing cluster as a cluster template. @module */

import { readExisting } from "../../../resources/templates/existing.ts";
import { exportTemplate } from "../../../resources/templates/export.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { useCall } from "../../core/hooks/call.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Load } from "../../core/parts/load.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { resourceReader } from "./resource_reader.ts";
import { TemplateText } from "./template_text.tsx";

/** Shows the same template as `batuta ctl template export`. */
export function ExportDialog({ cluster, onClose }: { cluster: string; onClose(): void }) {
  const exported = useCall(
    async (api) => exportTemplate(cluster, await readExisting(resourceReader(api), { cluster })),
    [cluster],
  );
  return (
    <Dialog title={`Template of ${cluster}`} onClose={onClose} wide>
      <Load of={exported} what="the template" needs="Operator">
        {({ documents, skipped }) => (
          <>
            {skipped.length > 0 && (
              <Notice tone="changing" title="Not in the template">
                <MessageList of={skipped.map(({ name, reason }) => `${name}: ${reason}`)} />
              </Notice>
            )}
            <TemplateText name={cluster} text={writeTemplate(documents)} />
          </>
        )}
      </Load>
    </Dialog>
  );
}
