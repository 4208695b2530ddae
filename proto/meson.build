subdir('model')
subdir('base')

batch = declare_dependency(
  link_with: static_library('batch', 'batch.c', 'batch_parts.c', 'attributes.c',
    include_directories: root, dependencies: [base, dep_xxhash], pic: true),
  dependencies: [base, dep_xxhash])

# The headers of frames: common.pb-c.h and so on, seen through wire/frames.h.
# protoc-c is deprecated, but works where protoc is not installed.
protoc = find_program('protoc', native: true, required: false)
if protoc.found()
  protoc_c = [protoc, '--plugin=' + find_program('protoc-gen-c', native: true).full_path()]
else
  protoc_c = find_program('protoc-c', native: true)
endif
protocol_sources = []
foreach name : ['common', 'client', 'peer', 'local']
  protocol_sources += custom_target(name + '_pb',
    input: name + '.proto', output: [name + '.pb-c.c', name + '.pb-c.h'],
    depend_files: files('client.proto', 'peer.proto'),
    command: [protoc_c, '--proto_path=@CURRENT_SOURCE_DIR@', '--c_out=@OUTDIR@', '@INPUT@'])
endforeach
protocol_headers = []
foreach source : protocol_sources
  protocol_headers += source[1]
endforeach
protocol = declare_dependency(
  link_with: static_library('protocol', protocol_sources, c_args: '-w',
    dependencies: dep_protobuf, pic: true),
  sources: protocol_headers, include_directories: include_directories('.'),
  dependencies: dep_protobuf)

subdir('wire')
