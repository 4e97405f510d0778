package process

// ParentPipe is the environment variable that names, as FD:INODE, the inherited pipe whose EOF tells a server that its
// parent has exited. A server that is restarted by hand does not have that pipe and ignores the variable.
const ParentPipe = "MERIDIAN_PARENT_PIPE"
