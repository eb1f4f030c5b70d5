/* One segment, as in Linux's vDSO: Go and glibc take addresses for file offsets. */
VERSION { LINUX_2.6 { global: __vdso_*; local: *; }; }
PHDRS { all PT_LOAD FILEHDR PHDRS FLAGS(5); dynamic PT_DYNAMIC FLAGS(4); }
SECTIONS {
    . = SIZEOF_HEADERS;
    .hash : { *(.hash) } :all
    .text : { *(.text*) } :all
    .dynamic : { *(.dynamic) } :all :dynamic
    .got.plt : { *(.got*) } :all
    /DISCARD/ : { *(.note*) *(.eh_frame*) *(.comment) }
}
