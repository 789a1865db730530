package wire

// This file exists only in a clone of Idem's repository. Until "go generate" defines the name below,
// the compiler prints that name as its first error.
const _ = the_engine_is_not_built_yet__run__go_generate__in_the_folder_go_of_Idem
