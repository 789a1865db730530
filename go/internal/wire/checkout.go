package wire

// Only a clone of Idem has this file. Until "go generate" has defined this name, the compiler
// prints it as its first error.
const _ = the_engine_is_not_built_yet__run__go_generate__in_the_folder_go_of_Idem
