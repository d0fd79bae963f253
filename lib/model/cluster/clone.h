/* The file by which a machine knows that it is a copy of another one's disk. */
#ifndef PLOYZ_MODEL_CLONE_H
#define PLOYZ_MODEL_CLONE_H

/* In meshd's state directory; it has the endpoint at which the original has answered. While it
 * exists, neither the mesh nor the container engine starts. */
#define CLONE_FILE "clone"

#endif
