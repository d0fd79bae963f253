/* Makes a manifest from the nodes of a document. */
#ifndef PLOYZ_MODEL_MANIFEST_FORMS_H
#define PLOYZ_MODEL_MANIFEST_FORMS_H

#include "lib/codec/document.h"
#include "lib/model/manifest/manifest.h"

/* Rewrites each value that has only one meaning into the form that the schema decodes. */
void manifest_forms(struct node *root);
/* Like manifest_parse(), for a tree, which it rewrites. */
int manifest_from_nodes(struct node *root, struct manifest **ret, char ***ret_errors);

#endif
